// The CommonJS bundle, which Jest loads. package.long.test.ts runs it in Jest.

import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'

const cwd = fileURLToPath(new URL('../../dist/commonjs/', import.meta.url))

it.each([
  ['client', false],
  ['react', true],
])('%s.cjs loads React, which is optional: %s', (name, loadsReact) => {
  const program = `require('./${name}.cjs'); Object.keys(require.cache).includes(require.resolve('react'))`
  const output = execFileSync(process.execPath, ['--print', program], { cwd, encoding: 'utf8' })
  expect(output.trim()).toBe(String(loadsReact))
})
