// A store over fresh directories, and a browser that reaches it as one from another machine would.
import { spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { existsSync } from 'node:fs'
import { chromium } from 'playwright-core'

export const keys = { accessKeyId: 'consoletest', secretAccessKey: 'a-secret-of-the-console-test' }

let started = 0

/** Starts a store, which is a cluster of one node unless it is standalone, and returns its addresses. */
export async function startStore(binary, { drives = 4, args = [], standalone = false } = {}) {
  const dir = mkdtempSync(join(tmpdir(), 'ostraka-console-'))
  const paths = Array.from({ length: drives }, (_, i) => join(dir, 'd' + (i + 1)))
  paths.forEach((p) => mkdirSync(p))
  const env = { ...process.env, XDG_STATE_HOME: dir, OSTRAKA_ROOT_ACCESS_KEY: keys.accessKeyId, OSTRAKA_ROOT_SECRET_KEY: keys.secretAccessKey }
  const node = `127.77.${(process.pid >> 8) & 255}.${process.pid & 255}:${7000 + 100 * started++ + (process.pid >> 16)}` // nobody else's
  const flags = ['--address', '127.0.0.1:0', '--shutdown-delay', '0s']
  if (!standalone) flags.push('--node-address', node, '--name', 'node1', '--cluster-secret-file', join(dir, 'secret'))
  const launch = () => startProcess(binary, ['server', ...flags, ...args, ...paths], env)
  let server = await launch()
  const store = {
    ...server.urls,
    paths,
    log: () => server.log(),
    /** Stops the store cleanly, and starts it again on new ports. */
    async restart() {
      await server.stop()
      server = await launch()
      Object.assign(store, server.urls)
    },
    async stop() {
      await server.stop()
      rmSync(dir, { recursive: true, force: true })
    },
  }
  return store
}

/** Starts a server process, and waits until it has printed its addresses. */
export async function startProcess(binary, args, env) {
  const server = spawn(binary, args, { env })
  process.on('exit', () => server.kill())
  const exited = new Promise((resolve) => server.on('exit', resolve))
  let output = ''
  const urls = await new Promise((ready, fail) => {
    const read = (text) => {
      output += text
      const s3 = output.match(/serves S3 on (\S+)/)
      const web = output.match(/console\s+(\S+)\n/)
      if (s3 && web) ready({ s3: s3[1], console: web[1] })
    }
    server.stdout.on('data', read)
    server.stderr.on('data', read)
    exited.then((code) => fail(new Error(`the server exited with ${code}\n${output}`)))
  })
  const stop = () => {
    server.kill()
    return exited
  }
  return { urls, stop, log: () => output }
}

/** The name by which the browser knows this machine: over http it is nobody's own, and gets no crypto.subtle, clipboard or service workers. */
const host = 'store.test'
export const afar = (url) => url.replace('127.0.0.1', host)

export async function openBrowser() {
  // The headless shell has the same engine as the others, and needs less CPU time.
  const names = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome']
  const path = names.flatMap((name) => process.env.PATH.split(delimiter).map((dir) => join(dir, name))).find(existsSync)
  if (!path) throw new Error('there is no chromium on PATH')
  return chromium.launch({
    executablePath: path,
    args: ['--disable-gpu', '--disable-quic', '--disable-background-networking', '--disable-component-update', '--disable-sync', '--disable-features=HttpsUpgrades,HttpsFirstBalancedModeAutoEnable',
      `--host-resolver-rules=MAP ${host} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.*`],
  })
}

export async function signIn(page, who = keys) {
  await page.getByRole('textbox', { name: 'Access key' }).fill(who.accessKeyId)
  await page.getByLabel('Secret key', { exact: true }).first().fill(who.secretAccessKey)
  await page.getByRole('button', { name: 'Sign in' }).click()
}
