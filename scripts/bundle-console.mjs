// Bundles the console into one script, one stylesheet and one page. Run by `npm run build`.

import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'

const root = fileURLToPath(new URL('../', import.meta.url))
const files = `${root}dist/broker/console-files`

rmSync(files, { recursive: true, force: true })
await build({
  input: `${root}dist/broker/console/main.js`,
  platform: 'browser',
  tsconfig: false,
  output: { file: `${files}/console.js`, format: 'iife', minify: true },
})
writeFileSync(`${files}/console.css`, readStylesheet(`${root}broker/console/console.css`))
copyFileSync(`${root}broker/console/index.html`, `${files}/index.html`)

/** Replaces each `@import` with its file, since rolldown does not bundle CSS. */
function readStylesheet(path) {
  return readFileSync(path, 'utf8').replace(/^@import "(.+)";$/gm, (_, specifier) =>
    readStylesheet(createRequire(path).resolve(specifier)),
  )
}
