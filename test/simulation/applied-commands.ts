// Counts the commands that any state machine accepts during a run, as the states "applied TYPE" and
// "applied APPLICATION.TYPE".

import type { ParsedCommand } from '../../broker/state/commands.ts'
import { StateMachine } from '../../broker/state/state-machine.ts'
import type { RunResult } from './log-scenario.ts'

/** Adds the counts to the result. It spies on the prototype, so runs must not overlap. */
export async function withAppliedCommands(run: () => Promise<RunResult>): Promise<RunResult> {
  const counts = new Map<string, number>()
  const { prototype } = StateMachine
  const apply = Reflect.get(prototype, 'apply')
  prototype.apply = function (lsn, entry) {
    const result = apply.call(this, lsn, entry)
    for (const [i, { command }] of entry.commands.entries()) {
      if (result.opened === undefined && result.applied[0]?.decisions[i]?.ok !== true) continue
      const state = `applied ${qualifiedType(this, command)}`
      counts.set(state, (counts.get(state) ?? 0) + 1)
    }
    return result
  }
  try {
    const result = await run()
    return { ...result, states: new Map([...result.states, ...counts]) }
  } finally {
    prototype.apply = apply
  }
}

function qualifiedType(machine: StateMachine, command: ParsedCommand): string {
  if (command.type !== 'application') return command.type
  const { application, type } = machine.applications.specOf(command)
  return `${application.name}.${type}`
}
