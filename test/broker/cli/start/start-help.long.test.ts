// `logloom start --help` and `--help-all`.
//
// Areas: broker/core/config

import { expect, it } from 'vitest'
import { settingsByCategory, settingsTable } from '../../../../broker/applications/settings.ts'
import { flagName } from '../../../../broker/core/config/settings.ts'
import { run } from '../../../support/broker/cli/cli-process.ts'

const settingFlags = Object.keys(settingsTable).map(name => `--${flagName(name)}`)

function flagsIn(help: string): readonly string[] {
  const flags = [...help.matchAll(/^ {2}(--[a-z-]+)/gm)].map(([, flag = '']) => flag)
  return flags.filter(flag => settingFlags.includes(flag))
}

it('--help lists the common settings and mentions --help-all', async () => {
  const { code, stdout } = await run(['start', '--help'])
  expect(code).toBe(0)
  expect(flagsIn(stdout).length).toBeGreaterThan(8)
  expect(flagsIn(stdout).length).toBeLessThan(16)
  expect(stdout).toContain('logloom start --help-all')
})

it('--help-all lists every setting once, by category, without starting a broker', async () => {
  const { code, stdout, stderr } = await run(['start', '--help-all', '--data', '/nowhere/at/all'])
  expect([code, stderr]).toEqual([0, ''])
  expect([...flagsIn(stdout)].sort()).toEqual([...settingFlags].sort())
  for (const subject of Object.keys(settingsByCategory)) expect(stdout).toContain(`\n${subject}:\n`)
})
