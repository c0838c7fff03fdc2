// The console sessions of README.md and docs/ run (sessions.ts), and their other commands are well formed.
//
// CI: gate, timing

import { spawnSync } from 'node:child_process'
import { describe, expect, it } from 'vitest'
import { readPages } from '../support/docs/pages.ts'
import { testSessions } from './sessions.ts'

const pages = readPages()
testSessions(pages)

it('README.md starts with its two commands', () => {
  expect(pages[0]?.blocks[0]?.text).toMatch(/^npm ci && npm start .*\nnpm ci && npm test /)
})

describe('blocks of code', () => {
  const all = pages.flatMap(({ name, blocks }) => blocks.map(block => ({ name, ...block })))

  it.each(all.filter(({ language }) => ['sh', 'bash'].includes(language)))(
    'the commands in $name, line $line, are well formed',
    ({ text }) => {
      const { stderr } = spawnSync('bash', ['-n'], { input: text, encoding: 'utf8' })
      expect(stderr).toBe('')
    },
  )

  // ```text is the help of the command line, which has a test of its own.
  it('with a prompt are sessions', () => {
    const others = all.filter(
      ({ language, text }) => !['console', 'text'].includes(language) && /^\$ /m.test(text),
    )
    expect(others.map(({ name, line }) => `${name}:${line}`)).toEqual([])
  })
})
