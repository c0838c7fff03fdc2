// The help screens of the built CLI. help.test.ts checks their layout, and reference.test.ts compares their content
// with docs/reference/cli.md.
//
// Areas: broker/core/config

import { describe, expect, it } from 'vitest'
import { run } from '../../support/broker/cli/cli-process.ts'

/** The subcommands that a help screen lists. */
function commandsIn(help: string): readonly string[] {
  if (!/^Usage: .* \[command\]$/m.test(help)) return []
  // The other rows of such a screen are options and examples.
  const names = [...help.matchAll(/^ {2}([a-z]\S*)/gm)].map(match => match[1] ?? '')
  return names.filter(name => name !== 'help')
}

/** Checks the help of a command and its subcommands. @returns the number of leaf commands */
async function checkHelp(words: readonly string[]): Promise<number> {
  const { code, stdout, stderr } = await run([...words, '--help'])
  expect([code, stderr], words.join(' ')).toEqual([0, ''])
  const names = commandsIn(stdout)
  if (names.length === 0) {
    expect(stdout, words.join(' ')).toContain('\nExamples:\n  $ ')
    return 1
  }
  let leaves = 0
  for (const name of names) leaves += await checkHelp([...words, name])
  return leaves
}

describe('help', () => {
  it('has examples for every command', async () => {
    expect(await checkHelp([])).toBeGreaterThan(40)
  })

  it('has no colors', async () => {
    const { stdout } = await run(['--help'], { env: { FORCE_COLOR: '1' } })
    expect(stdout).not.toContain('\u001b')
  })
})
