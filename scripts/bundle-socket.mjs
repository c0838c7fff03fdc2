// Writes socket.bundled.js: Node's `#socket` with `ws` inside, as an ES module. Run by `npm run build`.
//
// Only bundlers select it, through the `module` condition, because `ws` itself fails in their output. esbuild cannot
// convert its `require` of Node's modules to ESM. Next.js with webpack replaces its missing optional addon with an
// empty module, and then each masked frame throws.

import { readFileSync } from 'node:fs'
import { builtinModules } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

const root = fileURLToPath(new URL('..', import.meta.url))
const entry = join(root, 'dist/wire/transport/socket.node.js')
const license = readFileSync(`${root}node_modules/ws/LICENSE`, 'utf8')

const onlyWs = {
  name: 'only-ws',
  setup(bundler) {
    bundler.onResolve({ filter: /./ }, ({ path, importer, kind }) => {
      if (path.startsWith('node:') || (importer === entry && path !== 'ws'))
        return { external: true }
      const isBuiltin = kind === 'require-call' && builtinModules.includes(path)
      return isBuiltin ? { path, namespace: 'builtin' } : undefined
    })
    bundler.onLoad({ filter: /./, namespace: 'builtin' }, ({ path }) => ({
      contents: `import builtin from 'node:${path}'; module.exports = builtin`,
    }))
  },
}

await build({
  entryPoints: [entry],
  outfile: entry.replace(/node\.js$/, 'bundled.js'),
  absWorkingDir: root,
  bundle: true,
  format: 'esm',
  platform: 'node',
  plugins: [onlyWs],
  // Removes the code that loads the addons.
  define: { 'process.env.WS_NO_BUFFER_UTIL': 'true', 'process.env.WS_NO_UTF_8_VALIDATE': 'true' },
  minifySyntax: true,
  banner: { js: `/*! Contains ws:\n\n${license}*/` },
  target: 'node26',
  logLevel: 'warning',
})
