// Writes socket.bundled.js: Node's `#socket` with `ws` inside, as an ES module. Run by `npm run build`.
//
// Only bundlers select it, through the `module` condition, because `ws` itself fails in their output. esbuild cannot
// convert its `require` of Node's modules to ESM. Next.js with webpack replaces its missing optional addon with an
// empty module, and then each masked frame throws.

import { readFileSync } from 'node:fs'
import { builtinModules } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'

const root = fileURLToPath(new URL('..', import.meta.url))
const entry = join(root, 'dist/wire/transport/socket.node.js')
const license = readFileSync(`${root}node_modules/ws/LICENSE`, 'utf8')

/** Turns each `require` of a built-in module into an import with `node:`, which no bundler takes for a package. */
const importBuiltins = {
  name: 'import-builtins',
  resolveId: id => (builtinModules.includes(id) ? `\0builtin:${id}` : undefined),
  load(id) {
    const [, name] = id.split('\0builtin:')
    return name && `import builtin from 'node:${name}'; module.exports = builtin`
  },
}

await build({
  input: entry,
  cwd: root,
  platform: 'node',
  tsconfig: false,
  external: (id, importer) => importer === entry && id.startsWith('.'),
  plugins: [importBuiltins],
  // Removes the code that loads the addons.
  transform: {
    define: { 'process.env.WS_NO_BUFFER_UTIL': 'true', 'process.env.WS_NO_UTF_8_VALIDATE': 'true' },
  },
  output: {
    file: entry.replace(/node\.js$/, 'bundled.js'),
    banner: `/*! Contains ws:\n\n${license}*/`,
    comments: { jsdoc: false },
    // Its unused import of `createRequire` would collide with the banner of an application's ESM bundle.
    polyfillRequire: false,
  },
})
