// Counts the commands that any state machine accepts during a run, as the states "applied TYPE" and
// "applied APPLICATION.TYPE".

import { applications } from '../../broker/applications/index.ts'
import type { ApplicationCommand, ParsedCommand } from '../../broker/core/state/commands.ts'
import { typeCodes } from '../../broker/core/state/entry/command-format.ts'
import { StateMachine } from '../../broker/core/state/state-machine.ts'
import type { RunResult } from './log-scenario.ts'

/** Those of the core and of the applications. */
export const commandTypes: readonly string[] = [
  ...Object.keys(typeCodes),
  ...applications
    .flatMap(({ state }) => state ?? [])
    .flatMap(({ name, commands }) => Object.keys(commands).map(type => `${name}.${type}`)),
]

/** Adds the counts to the result. It spies on the prototype, so runs must not overlap. */
export async function withAppliedCommands<R extends Partial<RunResult>>(
  run: () => Promise<R>,
): Promise<R & Pick<RunResult, 'states'>> {
  const counts = new Map<string, number>()
  const { prototype } = StateMachine
  const apply = Reflect.get(prototype, 'apply')
  prototype.apply = function (lsn, entry) {
    const result = apply.call(this, lsn, entry)
    for (const [i, { command }] of entry.commands.entries()) {
      if (result.opened === undefined && result.applied[0]?.decisions[i]?.ok !== true) continue
      for (const state of qualifiedTypes(this, command).map(type => `applied ${type}`))
        counts.set(state, (counts.get(state) ?? 0) + 1)
    }
    return result
  }
  try {
    const result = await run()
    return { ...result, states: new Map([...(result.states ?? []), ...counts]) }
  } finally {
    prototype.apply = apply
  }
}

/** A publish with an action counts as both. */
function qualifiedTypes(machine: StateMachine, command: ParsedCommand): readonly string[] {
  const qualify = (own: Pick<ApplicationCommand, 'code'>): string => {
    const { application, type } = machine.applications.specOf(own)
    return `${application.name}.${type}`
  }
  if (command.type === 'application') return [qualify(command)]
  const action = command.type === 'publish' ? command.action : undefined
  return action === undefined ? [command.type] : [command.type, qualify(action)]
}
