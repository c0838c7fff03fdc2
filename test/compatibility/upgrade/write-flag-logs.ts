// Records the logs of the flags that have none yet, with what a build makes of them. Use the last release if it has the
// flag's level, and otherwise this checkout.
//
// Usage, after `npm run build:all`:
//   node dist/test/compatibility/upgrade/write-flag-logs.js BUILT-RELEASE test/fixtures/apply-flags

import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import {
  type ApplyFlag,
  applyFlagLevels,
  baseLevel,
} from '../../../broker/core/state/apply-flags.ts'
import type { Command } from '../../../broker/core/state/commands.ts'
import { type FlagLog, type FlagLogs, lostPosition, replay } from './flag-log.ts'
import { type ScenarioLog, scenarios } from './flag-scenarios.ts'
import { newStateMachine, stateModulesIn } from './state-modules.ts'

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined)
  throw new Error('usage: write-flag-logs.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
const release = await stateModulesIn(folder)

function record(flag: ApplyFlag, level: number): FlagLog {
  const positions: string[] = []
  let next = 0
  const write = (session: number, sequence: number, commands: readonly Command[]): void => {
    const { buffers } = release.encodeEntry({ session, sequence, stamp: log.stamp }, commands)
    positions.push(Buffer.concat(buffers).toBase64())
  }
  const log: ScenarioLog = {
    stamp: 1_000_000,
    append(...commands) {
      for (const command of commands) write(0, next++, [command])
    },
    appendDuplicate: () => write(0, next - 1, [{ type: 'void' }]),
    openSession: node => write(-1, 0, [{ type: 'open', node, incarnation: 'i' }]),
    losePosition: () => void positions.push(lostPosition),
  }
  log.openSession('n')
  if (level > baseLevel) log.append({ type: 'finalizeLevel', level })
  scenarios[flag](log)
  return {
    level,
    positions,
    replay: replay(positions, newStateMachine(release), release.parseEntry),
  }
}

for (const [flag, level] of Object.entries(applyFlagLevels) as [ApplyFlag, number][]) {
  const path = join(target, `${flag}.json`)
  if (existsSync(path) || level > release.featureLevel) continue
  const logs: FlagLogs = { unset: record(flag, level - 1), set: record(flag, level) }
  await writeFile(path, `${JSON.stringify(logs, undefined, 2)}\n`)
}
