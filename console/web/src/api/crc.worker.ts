// Computes the CRC-32 of file parts in a worker, so that the page stays responsive.

const table = new Uint32Array(8 * 256)
for (let i = 0; i < 256; i++) {
  let c = i
  for (let k = 0; k < 8; k++) c = c & 1 ? 0xedb88320 ^ (c >>> 1) : c >>> 1
  table[i] = c
}
for (let i = 256; i < table.length; i++) table[i] = (table[i - 256] >>> 8) ^ table[table[i - 256] & 255]

function crc32(b: Uint8Array): number {
  let c = -1
  let i = 0
  for (const end = b.length - 7; i < end; i += 8) {
    const x = c ^ (b[i] | (b[i + 1] << 8) | (b[i + 2] << 16) | (b[i + 3] << 24))
    c =
      table[1792 + (x & 255)] ^ table[1536 + ((x >>> 8) & 255)] ^ table[1280 + ((x >>> 16) & 255)] ^ table[1024 + (x >>> 24)] ^
      table[768 + b[i + 4]] ^ table[512 + b[i + 5]] ^ table[256 + b[i + 6]] ^ table[b[i + 7]]
  }
  for (; i < b.length; i++) c = (c >>> 8) ^ table[(c ^ b[i]) & 255]
  return ~c >>> 0
}

addEventListener('message', async ({ data: [id, part] }: MessageEvent<[number, Blob]>) => {
  try {
    const checksum = crc32(new Uint8Array(await part.arrayBuffer()))
    postMessage([id, btoa(String.fromCharCode(checksum >>> 24, (checksum >>> 16) & 255, (checksum >>> 8) & 255, checksum & 255))])
  } catch (e) {
    postMessage([id, undefined, (e as Error).message]) // The file was deleted or modified.
  }
})
