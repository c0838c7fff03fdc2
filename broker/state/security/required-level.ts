// Finds the security commands that brokers below feature level 18 would misread.

import { isLegacyBinding } from '../../security/acl.ts'
import type { Command } from '../commands.ts'

export function hasKafka4Security(command: Command): boolean {
  if ('bindings' in command) return !command.bindings.every(isLegacyBinding)
  if ('filter' in command)
    return command.filter.host !== undefined || command.filter.separate !== undefined
  if (command.type === 'restoreState')
    return (command.rights ?? []).some(entry =>
      entry.kind === 'acl'
        ? !isLegacyBinding(entry.binding)
        : entry.kind === 'scram' || entry.kind === 'clientQuota',
    )
  return command.type === 'setClientQuota' || command.type === 'setScramCredential'
}
