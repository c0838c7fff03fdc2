// Steps that change and describe the settings of topics and groups.

import {
  alterConfigs,
  configSources,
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
  for (const { value } of configs) noteList(clients, value)
  const request = { resources: [{ ...resourceOf(clients, step), configs }], validateOnly }
  const { resources } = await (replaces
    ? connections.request(alterConfigs, version, request)
    : connections.request(incrementalAlterConfigs, version, request))
  const [result] = resources
  if (validateOnly) return result
  if (result?.errorCode === 0) await metadataBarrier(clients)
  return { ...result, described: await ownSettings(clients, step.resource) }
}

export function noteList(clients: Clients, value: string | null): void {
  const items = value?.split(',') ?? []
  const isIrregular = items.some((item, i) => item !== item.trim() || items.indexOf(item) < i)
  if (items.length > 1 && isIrregular) clients.lastingFacts.add('a list had spaces or duplicates')
}

/** The settings of a resource that are not defaults. */
export async function ownSettings(clients: Clients, resource: SettingsStep['resource']) {
  const described = await describeSettings(clients, { version: 4, resource, names: [] })
  return described?.configs.filter(({ source }) => source === configSources[resource[0]])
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
