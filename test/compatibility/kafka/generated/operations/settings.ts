// Steps that change and describe the settings of topics and groups.

import {
  alterConfigs,
  describeConfigs,
  incrementalAlterConfigs,
  resourceTypes,
} from '../../../../../wire/kafka/messages/configs.ts'
import { metadataBarrier } from '../barriers.ts'
import type { Clients } from '../clients.ts'

export const settingOperations = ['set', 'delete', 'append', 'subtract'] as const

export type SettingChange = readonly [
  operation: (typeof settingOperations)[number],
  name: string,
  value: string | null,
]

export interface SettingsStep {
  readonly version: number
  readonly resource: readonly [type: 'topic' | 'group', number: number]
}

export interface AlterSettings extends SettingsStep {
  readonly changes: readonly SettingChange[]
  readonly validateOnly: boolean
}

/** IncrementalAlterConfigs. */
export function alterSettings(clients: Clients, step: AlterSettings) {
  return alter(clients, step, false)
}

/** AlterConfigs, which resets the other settings. */
export function replaceSettings(clients: Clients, step: AlterSettings) {
  return alter(clients, step, true)
}

/** Also reads back all settings that the resource then has. */
async function alter(clients: Clients, step: AlterSettings, replaces: boolean) {
  const { changes, validateOnly, version } = step
  const { connections } = clients
  const configs = changes.map(([operation, name, value]) => {
    return { name, value, operation: settingOperations.indexOf(operation) }
  })
  const request = { resources: [{ ...resourceOf(clients, step), configs }], validateOnly }
  const { resources } = await (replaces
    ? connections.request(alterConfigs, version, request)
    : connections.request(incrementalAlterConfigs, version, request))
  const [result] = resources
  if (validateOnly) return result
  if (result?.errorCode === 0) await metadataBarrier(clients)
  const described = await describeSettings(clients, { ...step, version: 4, names: [] })
  const own = described?.configs.filter(({ source }) => source === 1 || source === 8)
  return { ...result, configs: own }
}

/** No `names` means all settings. */
export async function describeSettings(
  clients: Clients,
  step: SettingsStep & { readonly names: readonly string[] },
) {
  const configNames = step.names.length === 0 ? null : step.names
  const resources = [{ ...resourceOf(clients, step), configNames }]
  const request = { resources, includeSynonyms: false }
  return (await clients.connections.request(describeConfigs, step.version, request)).resources[0]
}

function resourceOf(clients: Clients, { resource: [type, number] }: SettingsStep) {
  const resourceName = type === 'topic' ? clients.topicName(number) : clients.groupId(number)
  return { resourceType: resourceTypes[type], resourceName }
}
