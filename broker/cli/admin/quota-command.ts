// `logloom quota …`: manages the quotas of principals and of Kafka client ids.

import { type Command, InvalidArgumentError } from 'commander'
import type { ClientQuotaListing, Quota, QuotaEntity } from '../../../client/index.ts'
import { byteRateKinds, clientQuotaKinds, entityKey } from '../../core/security/client-quota.ts'
import { withBroker } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'
import { examples, type GlobalOptions, globalsOf, size } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { formatTable } from '../base/table.ts'
import { dryRunFlag, type GuardOptions, writeOutcome } from '../preview/guard.ts'

type Kind = keyof Quota
/** `none` removes the limit. */
type Limits = Partial<Record<Kind, number | 'none'>>

interface EntityOptions {
  readonly clientId?: string
}

const clientIdHelp =
  "set byte rates for this Kafka client.id, or '*' for the default; the principal's own quota still applies"

const limitOptions: readonly (readonly [kind: Kind, flag: string, help: string])[] = [
  ['producerByteRate', '--producer-byte-rate <bytes>', 'bytes produced per second: 1048576, 1MiB'],
  ['consumerByteRate', '--consumer-byte-rate <bytes>', 'bytes consumed per second'],
  ['requestRate', '--request-rate <count>', 'requests per second'],
  ['connections', '--connections <count>', 'open connections'],
  ['inFlightBytes', '--in-flight-bytes <bytes>', 'total size of in-flight requests'],
  ['topics', '--topics <count>', 'topics owned by the principal'],
  ['partitions', '--partitions <count>', 'partitions in those topics'],
]

export function addQuotaCommand(program: Command): void {
  const quota = program.command('quota').description('manage quotas')
  const set = quota
    .command('set')
    .description(
      "set a principal's limits; omitted limits are unchanged, and the value `none` removes a limit",
    )
    .argument('[principal]', "User:NAME, or 'User:*' for the default quota")
    .option('--client-id <id>', clientIdHelp)
  for (const [, flag, help] of limitOptions)
    set.option(flag, help, flag.endsWith('<bytes>') ? bytes : amount)
  set
    .addHelpText(
      'after',
      examples(
        'logloom quota set User:alice --producer-byte-rate 1MiB --connections 10',
        "logloom quota set 'User:*' --request-rate 500",
        'logloom quota set User:alice --connections none',
        'logloom quota set --client-id backfill --consumer-byte-rate 10MiB',
      ),
    )
    .action((principal: string | undefined, o: Limits & EntityOptions, command: Command) =>
      principal !== undefined && o.clientId === undefined
        ? change(principal, o, globalsOf(command))
        : changeClient(entityOf(principal, o), o, globalsOf(command)),
    )
  quota
    .command('list')
    .description('list quotas')
    .addHelpText('after', examples('logloom quota list'))
    .action((_, command: Command) => list(globalsOf(command)))
  quota
    .command('delete')
    .description("remove a principal's quota, so that the default (User:*) applies")
    .argument('[principal]')
    .option(
      '--client-id <id>',
      "remove the quota of this Kafka client.id instead; '*' is the default client quota",
    )
    .option(...dryRunFlag)
    .addHelpText('after', examples('logloom quota delete User:alice'))
    .action((principal: string | undefined, o: EntityOptions, command: Command) =>
      principal !== undefined && o.clientId === undefined
        ? remove(principal, command.optsWithGlobals())
        : removeClient(entityOf(principal, o), command.optsWithGlobals()),
    )
}

function change(principal: string, limits: Limits, { url, format }: GlobalOptions): Promise<void> {
  if (!limitOptions.some(([kind]) => limits[kind] !== undefined))
    throw new UsageError(`quota set: specify a limit, such as --request-rate`)
  return withBroker(url, async client => {
    const all = await client.admin().listQuotas()
    const before: Quota = all.find(each => each.principal === principal)?.quota ?? {}
    const after: Partial<Record<Kind, number>> = {}
    for (const [kind] of limitOptions) {
      const value = limits[kind] ?? before[kind]
      if (typeof value === 'number') after[kind] = value
    }
    const quota = Object.keys(after).length === 0 ? null : after
    const set = await client.admin().setQuota(principal, quota)
    return writeResult(format, set, tableOf([{ principal, quota: set.quota ?? {} }]))
  })
}

function list({ url, format }: GlobalOptions): Promise<void> {
  return withBroker(url, async client => {
    const quotas = await client.admin().listQuotas()
    const clientQuotas = await client.admin().listClientQuotas()
    if (clientQuotas.length === 0) return writeResult(format, { quotas }, tableOf(quotas))
    const text = `${tableOf(quotas)}\n${clientTableOf(clientQuotas)}`
    return writeResult(format, { quotas, clientQuotas }, text)
  })
}

function remove(principal: string, o: GuardOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const removed = await client.admin().setQuota(principal, null, { dryRun: o.dryRun })
    return writeOutcome(o, removed, `removed the quota of ${principal}\n`)
  })
}

/** @throws UsageError */
function entityOf(principal: string | undefined, { clientId }: EntityOptions): QuotaEntity {
  if (clientId === undefined)
    throw new UsageError('quota: specify a principal, --client-id or both')
  return {
    ...(principal === undefined ? {} : { principal }),
    clientId: clientId === '*' ? null : clientId,
  }
}

function changeClient(
  entity: QuotaEntity,
  limits: Limits,
  { url, format }: GlobalOptions,
): Promise<void> {
  const given = limitOptions.filter(([kind]) => limits[kind] !== undefined)
  if (given.length === 0 || given.some(([kind]) => !kind.endsWith('ByteRate')))
    throw new UsageError(
      'quota set: a client id has only --producer-byte-rate and --consumer-byte-rate',
    )
  return withBroker(url, async client => {
    const all = await client.admin().listClientQuotas()
    const after = { ...all.find(each => entityKey(each.entity) === entityKey(entity))?.quota }
    for (const kind of byteRateKinds) {
      const value = limits[kind]
      if (value === 'none') delete after[kind]
      else if (value !== undefined) after[kind] = value
    }
    const quota = Object.keys(after).length === 0 ? null : after
    await client.admin().setClientQuota(entity, quota)
    return writeResult(format, { entity, quota }, clientTableOf([{ entity, quota: after }]))
  })
}

function removeClient(entity: QuotaEntity, o: GuardOptions): Promise<void> {
  return withBroker(o.url, async client => {
    await client.admin().setClientQuota(entity, null, { dryRun: o.dryRun })
    return writeOutcome(o, { entity, quota: null }, 'removed the client quota\n')
  })
}

function clientTableOf(quotas: readonly ClientQuotaListing[]): string {
  const nameOf = (name: string | null | undefined): string | null =>
    name === null ? '*' : (name ?? null)
  const rows = quotas.map(({ entity, quota }) => [
    nameOf(entity.principal),
    nameOf(entity.clientId),
    nameOf(entity.ip),
    ...byteRateKinds.map(kind => quota[kind] ?? null),
    clientQuotaKinds
      .slice(byteRateKinds.length)
      .flatMap(kind => (quota[kind] === undefined ? [] : `${kind}=${quota[kind]}`))
      .join(' ') || null,
  ])
  return formatTable(
    ['PRINCIPAL', 'CLIENT ID', 'IP', 'PRODUCE B/S', 'CONSUME B/S', 'NO EFFECT'],
    rows,
  )
}

function tableOf(quotas: readonly { readonly principal: string; readonly quota: Quota }[]): string {
  const headers = [
    'PRODUCE B/S',
    'CONSUME B/S',
    'REQUESTS/S',
    'CONNECTIONS',
    'IN FLIGHT',
    'TOPICS',
    'PARTITIONS',
  ]
  const rows = quotas.map(({ principal, quota }) => [
    principal,
    ...limitOptions.map(([kind]) => quota[kind] ?? null),
  ])
  return formatTable(['PRINCIPAL', ...headers], rows, 1)
}

function bytes(text: string): number | 'none' {
  return text === 'none' ? text : size(1)(text)
}

function amount(text: string): number | 'none' {
  if (text === 'none') return text
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text)) && Number(text) >= 1)
    return Number(text)
  throw new InvalidArgumentError('It must be an integer of at least 1, or none.')
}
