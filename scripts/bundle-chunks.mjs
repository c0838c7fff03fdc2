// Bundles the parts of the SDK that browsers load on demand, where `#kafka-parser` and `#queue-member` select the
// results. Run by `npm run build`.
//
// They share no module with the rest of the SDK. An application's bundler would split shared modules off into
// more chunks that every page loads at first, which costs two requests and 1.7 kB of compression. Or it would keep them
// in the entry chunk, and then `import()` could not resolve during that chunk's top-level `await`.

import { rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'

for (const [folder, entry] of [
  ['reader', 'kafka-batch-parser.js'],
  ['queue', 'load-member.browser.js'],
]) {
  const source = fileURLToPath(new URL(`../dist/client/${folder}`, import.meta.url))
  const outdir = `${source}/browser`
  rmSync(outdir, { recursive: true, force: true })
  await build({
    input: `${source}/${entry}`,
    platform: 'browser',
    tsconfig: false,
    external: ['fzstd', '#kafka-parser'],
    // The entry may export more for its chunks, instead of sharing a further chunk with them.
    preserveEntrySignatures: 'allow-extension',
    output: { dir: outdir, comments: { jsdoc: false } },
  })
}
