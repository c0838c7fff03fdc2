// Warns about unknown LOGLOOM_* variables, because a misspelled one would silently leave a setting at its default.
//
// Known variables are those of settings and CLI options. Those that Kubernetes injects for a Service whose name starts
// with `logloom` are ignored.

import type { Command } from 'commander'
import { nearestName } from '../../../wire/text/did-you-mean.ts'
import { settingsTable } from '../../applications/settings.ts'
import { environmentName } from '../../core/config/settings.ts'

const prefix = 'LOGLOOM_'

/** Matches LOGLOOM_SERVICE_HOST, LOGLOOM_PORT_5640_TCP_ADDR, LOGLOOM_PEERS_SERVICE_PORT_KAFKA and the like. */
const kubernetesVariable =
  /^LOGLOOM_(\w+_)?(SERVICE_(HOST|PORT(_\w+)?)|PORT_\d+_(TCP|UDP|SCTP)(_\w+)?)$/

export interface UnknownVariable {
  readonly name: string
  readonly warning: string
}

/** Returns the variables in `env` that are read neither by a setting nor by an option of `command` or its parents. */
export function unknownVariables(
  env: Readonly<Record<string, string | undefined>>,
  command: Command,
): readonly UnknownVariable[] {
  const known = new Set(Object.keys(settingsTable).map(environmentName))
  for (let at: Command | null = command; at !== null; at = at.parent)
    for (const { envVar } of at.options) if (envVar !== undefined) known.add(envVar)
  const unknown = Object.entries(env).filter(
    ([name, value = '']) =>
      name.startsWith(prefix) &&
      !known.has(name) &&
      !kubernetesVariable.test(name) &&
      !/^(tcp|udp|sctp):\/\//.test(value),
  )
  const names = [...known].map(name => name.slice(prefix.length))
  return unknown.map(([name]) => {
    const nearest = nearestName(name.slice(prefix.length), names)
    const suggestion = nearest === undefined ? '' : `; did you mean ${prefix}${nearest}?`
    return { name, warning: `the environment variable ${name} has no effect${suggestion}` }
  })
}
