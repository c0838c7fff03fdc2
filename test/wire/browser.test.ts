import { randomFillSync } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import { describe, expect, it } from 'vitest'
import type * as frames from '../../wire/frames/frame.ts'
import * as browser from '../../wire/transport/platform.browser.ts'
import * as node from '../../wire/transport/platform.node.ts'
import * as browserSocket from '../../wire/transport/socket.browser.ts'
import * as nodeSocket from '../../wire/transport/socket.node.ts'

const wire = (file: string): string => fileURLToPath(new URL(`../../wire/${file}`, import.meta.url))

const bundle = (file: string) =>
  build({
    entryPoints: [wire(file)],
    bundle: true,
    minify: true,
    format: 'esm',
    platform: 'browser',
    conditions: ['browser'],
    alias: {
      '#hints': wire('hints/client-hints.ts'),
      '#platform': wire('transport/platform.browser.ts'),
      '#socket': wire('transport/socket.browser.ts'),
    },
    write: false,
    metafile: true,
  })

describe('wire/ in a browser', () => {
  it('bundles without Node modules', async () => {
    const { metafile } = await bundle('index.ts')
    const imports = Object.values(metafile.inputs).flatMap(input => input.imports)
    expect(imports.filter(({ external }) => external)).toEqual([])
    expect(
      Object.keys(metafile.inputs).filter(
        file => /node_modules/.test(file) && !/msgpackr/.test(file),
      ),
    ).toEqual([])
  })

  it("packs long strings in large frames if the runtime has Node's Buffer", async () => {
    const { outputFiles } = await bundle('frames/frame.ts')
    const code = `${outputFiles[0]?.text}\n//# sourceURL=frame.js`
    const url = `data:text/javascript,${encodeURIComponent(code)}`
    const { packFrame, unpackFrame } = (await import(url)) as typeof frames
    const frame = { topic: 'é'.repeat(70), batch: new Uint8Array(3000) }
    expect(unpackFrame(new Uint8Array(packFrame(frame)))).toEqual(frame)
  })

  it('has the exports of the Node platform', () => {
    expect(Object.keys(browser).sort()).toEqual(Object.keys(node).sort())
    expect(Object.keys(browserSocket).sort()).toEqual(Object.keys(nodeSocket).sort())
  })

  it('computes the same CRC', () => {
    const bytes = randomFillSync(new Uint8Array(10_000))
    expect(browser.crc32(bytes)).toBe(node.crc32(bytes))
    expect(browser.crc32(bytes.subarray(50), browser.crc32(bytes.subarray(0, 50)))).toBe(
      node.crc32(bytes),
    )
    expect(browser.crc32(new Uint8Array())).toBe(0)
    for (let length = 0; length < 40; length++)
      for (const from of [0, 1, 7]) {
        const some = bytes.subarray(from, from + length)
        expect(browser.crc32(some, 5)).toBe(node.crc32(some, 5))
      }
  })

  it('reads gzip written by Node and vice versa', async () => {
    const bytes = new Uint8Array(300_000).map((_, i) => i % 251)
    const byNode = await node.compress('gzip', bytes)
    const byBrowser = await browser.compress('gzip', bytes)
    expect(Buffer.compare(await browser.decompress('gzip', byNode, bytes.length), bytes)).toBe(0)
    expect(Buffer.compare(await node.decompress('gzip', byBrowser, bytes.length), bytes)).toBe(0)
  })

  it.each([
    ['node', node],
    ['browser', browser],
  ])('stops decompressing at the bound (%s)', async (_, { decompress }) => {
    const bomb = gzipSync(new Uint8Array(50_000_000))
    await expect(decompress('gzip', bomb, 10_000)).rejects.toThrow()
    await expect(decompress('gzip', gzipSync('x').subarray(0, 12), 10_000)).rejects.toThrow()
  })

  it('has no zstd', async () => {
    expect(browser.platformCodecs).toEqual(['gzip'])
    await expect(async () => browser.compress('zstd', new Uint8Array(9))).rejects.toThrow(
      /does not support zstd/,
    )
  })
})
