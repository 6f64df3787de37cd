// The browser, the clients and the checks that the *.test.mjs scripts share.
// If SCREENSHOTS is set to a directory, each page that is checked for accessibility is saved there in both themes.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { Sha256 } from '@aws-crypto/sha256-js'
import { IAMClient } from '@aws-sdk/client-iam'
import { CreateBucketCommand, PutBucketVersioningCommand, S3Client } from '@aws-sdk/client-s3'
import { SignatureV4 } from '@smithy/signature-v4'
import { keys, openBrowser } from './store.mjs'

const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

/** Opens a browser tab for a store that startStore has started. It returns the tab, clients with the root credentials, and helpers. */
export async function openConsole(store, { phoneWidth = 375 } = {}) {
  const browser = await openBrowser()
  // Without a GPU, drawing is expensive. The scale changes the number of pixels, but not the layout.
  const deviceScaleFactor = process.env.SCREENSHOTS ? 1 : 0.5
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, deviceScaleFactor, reducedMotion: 'reduce' })
  const timeout = 180_000 // for overloaded machines
  context.setDefaultTimeout(timeout)
  await context.addInitScript(() => {
    // Playwright checks a click's target only when the mouse button is pressed. If a response moves the element before the button is
    // released, for example by adding the health banner, the click is lost without an error. Pointer capture delivers it to the element
    // that was pressed.
    addEventListener('pointerdown', (e) => e.target.setPointerCapture(e.pointerId), true)
    // Notices and the "Copied" label disappear after a few seconds, so polling can miss them. They are recorded for `announced`.
    window.announcements = new Set()
    new MutationObserver(() => {
      for (const e of document.querySelectorAll('.o-notices > *, [aria-label=Copied]')) announcements.add(e.ariaLabel ?? e.textContent)
    }).observe(document, { subtree: true, childList: true, attributeFilter: ['aria-label'] })
  })
  const page = await context.newPage()
  const wrong = []
  page.on('pageerror', (e) => wrong.push(e.stack))
  page.on('console', (m) => /Content Security Policy|Refused to/.test(m.text()) && wrong.push(m.text()))

  /** Checks a part of the page with axe-core. In the dark theme, only the colors differ, so only their contrast is checked. */
  async function accessible(what, within = 'html') {
    if (!(await page.evaluate('typeof axe === "object"'))) await page.evaluate(axe + ';0')
    for (const scheme of ['dark', 'light']) {
      await page.emulateMedia({ colorScheme: scheme })
      await page.waitForFunction((s) => document.documentElement.dataset.mantineColorScheme === s, scheme)
      const rules = scheme === 'dark' ? { type: 'rule', values: ['color-contrast'] } : ['wcag2a', 'wcag2aa', 'wcag21aa', 'best-practice']
      const experimental = { 'label-content-name-mismatch': { enabled: scheme === 'light' } } // Tags do not select such rules.
      const found = await page.evaluate(async ([options, within]) => {
        // The page can change while axe inspects it, so a violation counts only if it persists.
        for (let attempt = 1; ; attempt++) {
          for (let i = 0; i < 2; i++) await new Promise(requestAnimationFrame) // Color transitions start in the next frames.
          const finite = document.getAnimations().filter((a) => a.effect.getComputedTiming().endTime !== Infinity)
          await Promise.allSettled(finite.map((a) => a.finished))
          const { violations } = await axe.run(within, { ...options, resultTypes: ['violations'] })
          if (violations.length === 0 || attempt === 3) return violations
        }
      }, [{ runOnly: rules, rules: experimental }, within])
      if (process.env.SCREENSHOTS) await page.screenshot({ path: join(process.env.SCREENSHOTS, `${what}, ${scheme}.png`), fullPage: true })
      const bad = found.flatMap((v) => v.nodes.map((n) => `${v.id}: ${n.target.join(' ')}: ${n.failureSummary.split('\n')[1]?.trim()}`))
      assert.deepEqual(bad, [], `axe finds in ${what}, ${scheme}`)
    }
  }

  /** Runs a check at desktop width and at phone width. */
  async function atBothWidths(check) {
    for (const [width, height] of [[1280, 800], [phoneWidth, 700]]) {
      await page.setViewportSize({ width, height })
      await check(width < 768)
    }
    await page.setViewportSize({ width: 1280, height: 800 })
  }

  /** Checks that a part of the page is accessible, and that the page needs no horizontal scrolling. */
  async function usable(what, within) {
    const { width } = page.viewportSize()
    await accessible(`${what} at ${width}`, within)
    assert.ok((await page.evaluate(() => document.documentElement.scrollWidth)) <= width, `${what} is wider than ${width} pixels`)
  }

  /** Lets `change` edit the responses of an admin route. */
  const rewrite = (path, change) =>
    page.route(new RegExp(`admin/v1/${path}$`), async (route) => {
      const url = new URL(route.request().url())
      const response = await route.fetch({ url: store.s3 + url.pathname, headers: { ...route.request().headers(), host: url.host } })
      const json = await response.json()
      change(json)
      await route.fulfill({ response, json })
    })

  const button = (name) => page.getByRole('button', { name, exact: true })
  const heading = (name) => page.getByRole('heading', { name, exact: true }).waitFor()
  /** Waits until a notice with exactly this text has been shown, even if it has disappeared again. */
  const announced = (text) => page.waitForFunction((t) => announcements.has(t), text, { polling: 100 })
  /** Clicks a control that opens a dialog, and waits until the dialog has the focus. Text typed earlier can end up in another field. */
  async function openDialog(opener) {
    await opener.click()
    await page.locator('[role=dialog]:focus-within').waitFor()
  }

  const iam = new IAMClient({ endpoint: store.s3, region: 'us-east-1', credentials: keys })
  const s3 = new S3Client({ endpoint: store.s3, region: 'us-east-1', credentials: keys, forcePathStyle: true })

  async function createVersionedBucket(Bucket) {
    await s3.send(new CreateBucketCommand({ Bucket }))
    await s3.send(new PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } }))
  }

  /** Sends a request that is signed with the root credentials. */
  async function signed(method, path, query, body, region = 'us-east-1') {
    const { protocol, hostname, host } = new URL(store.s3)
    const signer = new SignatureV4({ service: 's3', region, credentials: keys, sha256: Sha256, uriEscapePath: false })
    const { headers } = await signer.sign({ method, protocol, hostname, path, query, headers: { host }, body })
    return fetch(`${store.s3}${path}?${new URLSearchParams(query)}`, { method, headers, body })
  }

  /** Limits the first page of a listing or search to `size` keys, and holds back the next page until the returned function is called. */
  async function splitPages(pattern, size) {
    let release
    const held = new Promise((resolve) => (release = resolve))
    await page.route(pattern, async (route) => {
      const url = new URL(route.request().url())
      if (url.searchParams.has('continuation-token')) return held.then(() => route.continue())
      const response = await signed('GET', url.pathname, { ...Object.fromEntries(url.searchParams), 'max-keys': String(size) })
      await route.fulfill({ headers: { 'Access-Control-Allow-Origin': '*' }, body: await response.text() })
    })
    return release
  }

  /**
   * Runs the steps in order, stops the browser and the store, calls cleanUp, and exits. If the script's second argument is a pattern,
   * only the first step and the steps whose names match are run.
   */
  async function run(steps, cleanUp) {
    let failed = false
    try {
      for (const [name, step] of Object.entries(steps).filter(([name], i) => i === 0 || new RegExp(process.argv[3]).test(name))) {
        const started = Date.now()
        await step()
        assert.deepEqual(wrong, [], 'the browser complains')
        console.log(`ok   ${((Date.now() - started) / 1000).toFixed(1)} s  ${name}`)
      }
    } catch (e) {
      failed = true
      const shot = join(tmpdir(), `ostraka-${basename(process.argv[1], '.mjs')}-failed.png`)
      await page.screenshot({ path: shot }).catch(() => {})
      const snapshot = await page.locator('body').ariaSnapshot().catch(String)
      // The end is kept, because dialogs are there.
      const shortened = snapshot.length > 5000 ? `${snapshot.slice(0, 2500)}\n…\n${snapshot.slice(-2500)}` : snapshot
      console.log(`server log:\n${store.log().slice(-2000)}\npage:\n${shortened}\nURL: ${page.url()}`)
      console.log(`FAILED: ${e.stack}\n${wrong.join('\n')}\nscreenshot: ${shot}`)
    } finally {
      await browser.close()
      await store.stop()
      await cleanUp?.()
    }
    process.exit(failed ? 1 : 0)
  }

  return {
    context, page, wrong, timeout, iam, s3, signed, createVersionedBucket, run,
    accessible, usable, atBothWidths, rewrite, splitPages, button, heading, announced, openDialog,
  }
}
