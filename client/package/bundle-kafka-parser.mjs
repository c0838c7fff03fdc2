// Bundles the SDK's parser for Kafka batches for browsers, where `#kafka-parser` selects the result. Run by
// `npm run build`.
//
// The result shares no module with the rest of the SDK. An application's bundler would split shared modules off into
// more chunks that every page loads at first, which costs two requests and 1.7 kB of compression. Or it would keep them
// in the entry chunk, and then `import()` could not resolve during that chunk's top-level `await`.

import { rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

const reader = fileURLToPath(new URL('../../dist/client/reader', import.meta.url))
const outdir = `${reader}/browser`

rmSync(outdir, { recursive: true, force: true })
await build({
  entryPoints: [`${reader}/kafka-batch-parser.js`],
  outdir,
  bundle: true,
  splitting: true,
  format: 'esm',
  platform: 'browser',
  external: ['fzstd'],
  target: 'es2023',
  logLevel: 'warning',
})
