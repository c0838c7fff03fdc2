// Writes the current commit to dist/commit for the broker's log and metrics. Run by `npm run build`. The file is empty
// without git.

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../', import.meta.url))

writeFileSync(`${root}dist/commit`, `${commit()}\n`)

function commit() {
  try {
    const git = (...args) =>
      execFileSync('git', ['-C', root, ...args], { stdio: ['ignore', 'pipe', 'ignore'] })
        .toString()
        .trim()
    // Inside another project's repository, HEAD would be that project's commit.
    if (git('rev-parse', '--show-prefix') !== '') return ''
    return git('rev-parse', '--short=12', 'HEAD')
  } catch {
    return ''
  }
}
