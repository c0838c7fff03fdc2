// The config resource GROUP, for the handlers in configs.ts.

import { configSources } from '../../../wire/kafka/messages/configs.ts'
import {
  checkGroupConfig,
  checkHeartbeatIntervals,
  defaultOf,
  groupConfigDef,
  groupConfigDefs,
} from '../../service/groups/group-config.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { eventBy } from '../../service/undo/event-note.ts'
import { checkGroupName } from '../../service/validation.ts'
import type { RequestContext } from '../api-handler.ts'
import { audited } from '../audited.ts'
import { configTypes, type DescribedConfig } from '../config-defs.ts'
import { formatValue } from '../config-values.ts'
import { invalidRequest } from '../errors.ts'

export async function describeGroupConfigs(
  { caller, context: { broker, settings } }: RequestContext,
  group: string,
): Promise<readonly DescribedConfig[]> {
  caller.access?.require('group', group, 'describeConfigs')
  if (group === '') invalidRequest('the group name is empty')
  await broker.fresh()
  const config = broker.groupConfigs.get(group) ?? {}
  return Object.entries(groupConfigDefs).map(([name, def]) => {
    const [override, fallback] = [config[name], defaultOf(def, settings)]
    return {
      name,
      value: override === undefined ? fallback : formatValue(def.type, override),
      readOnly: false,
      isSensitive: false,
      source: override === undefined ? configSources.default : configSources.group,
      type: configTypes[def.type],
      documentation: groupConfigDef(name)?.doc ?? 'Has no effect in Logloom.',
      ...(override === undefined ? {} : { fallback }),
    }
  })
}

export type ComputeChanges = (before: Readonly<Record<string, string>>) => {
  readonly config: Readonly<Record<string, string>>
  readonly unset: readonly string[]
}

export async function alterGroupConfigs(
  ctx: RequestContext,
  group: string,
  dryRun: boolean,
  computeChanges: ComputeChanges,
): Promise<void> {
  const { caller, context } = ctx
  const { broker, settings } = context
  caller.access?.require('group', group, 'alterConfigs')
  if (group === '') invalidRequest('the group name is empty')
  await broker.fresh()
  const before = broker.groupConfigs.get(group) ?? {}
  const { config, unset } = computeChanges(before)
  const remove = unset.filter(name => groupConfigDef(name) !== undefined)
  await audited(ctx, 'alterGroupConfig', { group, config, remove, dryRun }, async () => {
    checkGroupName(group)
    checkGroupConfig(config)
    const kept = Object.entries(before).filter(([name]) => !remove.includes(name))
    checkHeartbeatIntervals({ ...Object.fromEntries(kept), ...config }, settings)
    const event = eventBy(caller, 'alterGroup')
    if (!dryRun)
      await proposeOrThrow(context, { type: 'alterGroupConfig', group, config, remove, event })
  })
}

/** The groups that exist or have configs, as far as the caller may describe them. */
export async function listGroupResources({
  caller,
  context: { broker },
}: RequestContext): Promise<readonly string[]> {
  await broker.fresh()
  const existing = [...broker.groups(), ...broker.shareGroups()].map(({ name }) => name)
  return [...new Set([...existing, ...broker.groupConfigs.keys()])].filter(
    name => caller.access?.mayDescribe('group', name) !== false,
  )
}
