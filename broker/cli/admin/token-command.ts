// `logloom token …`: manages API keys and the short-lived tokens minted from them.

import { type Command, InvalidArgumentError } from 'commander'
import type { Admin, ScopeGrant } from '../../../client/index.ts'
import { formatList } from '../../../wire/text/list.ts'
import { ifAvailable } from '../../../wire/text/previews/preview.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import { withBroker } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'
import {
  collect,
  duration,
  type GlobalOptions,
  globalsOf,
  subcommandFactory,
} from '../base/options.ts'
import { writeJson, writeResult, writeText } from '../base/output.ts'
import { printableLine } from '../base/printable.ts'
import { formatTable } from '../base/table.ts'
import { dryRunFlag, type GuardOptions, writeOutcome } from '../preview/guard.ts'

interface CreateOptions {
  readonly principal: string
  readonly ttl?: number
  readonly description?: string
}

interface MintOptions {
  readonly topic?: readonly string[]
  readonly group?: readonly string[]
  readonly row?: readonly string[]
  readonly subject?: string
  readonly key?: string
  readonly readKey?: string
  readonly readKeyPrefix?: string
  readonly operation: readonly ScopeGrant['operations'][number][]
  readonly ttl?: number
}

interface RevokeSubjectOptions {
  readonly minter?: string
  readonly jwtLifetime?: number
}

/** The broker checks the upper limit. */
const ttl = duration(undefined, 1, Number.MAX_SAFE_INTEGER)

export function addTokenCommand(program: Command): void {
  const token = program.command('token').description('manage API keys and short-lived tokens')
  const add = subcommandFactory(token)
  add(
    'create',
    'create an API key; it is printed once, and only its hash is stored',
    'create --principal User:alice',
    "create --principal User:ci --ttl 30d --description 'nightly build' > ci.token",
  )
    .requiredOption('--principal <name>', 'owner of the key: User:alice')
    .option('--ttl <time>', 'lifetime: 90m, 12h, 30d (default: no expiry)', ttl)
    .option('--description <text>', 'what the key is for')
    .action((_, command: Command) => create(command.optsWithGlobals()))
  add('list', 'list API keys with owner and expiry; secrets are never shown', 'list').action(
    (_, command: Command) => list(globalsOf(command)),
  )
  add(
    'revoke',
    'revoke an API key and its minted tokens, and close their connections',
    'revoke k3j9x0q2m5v8t1aa',
  )
    .argument('<id>', 'id from `logloom token list`')
    .option(...dryRunFlag)
    .action((id: string, _, command: Command) => revoke(id, command.optsWithGlobals()))
  add(
    'revoke-subject',
    "invalidate an end user's existing tokens, and close their connections",
    'revoke-subject ann',
    'revoke-subject ann --minter User:app',
    'revoke-subject ann --minter jwt --jwt-lifetime 12h',
  )
    .argument('<subject>', 'subject of the minted tokens, or the user name in the JWTs')
    .option(
      '--minter <name>',
      'principal that minted the tokens, or jwt; an administrator must name it',
    )
    .option(
      '--jwt-lifetime <time>',
      'longest lifetime of the JWTs, after which the revocation is dropped (default: never)',
      ttl,
    )
    .action((subject: string, _, command: Command) =>
      revokeSubject(subject, command.optsWithGlobals()),
    )
  add(
    'mint',
    'create a short-lived token with a subset of your permissions, for browsers',
    'mint --topic chat --operation read,write --ttl 15m',
    "mint --topic 'orders-*' --group page --operation read",
    "mint --row 'carts/ann/*' --operation read,write",
    'mint --topic chat --operation read,write --subject ann --key ann',
    'mint --topic feed --operation read --subject ann --read-key ann',
  )
    .option('--topic <name>', 'topic name, or PREFIX*; repeatable', collect)
    .option('--group <name>', 'group name, or PREFIX*; repeatable', collect)
    .option('--row <name>', 'rows of a table: TABLE/KEY, or TABLE/PREFIX*; repeatable', collect)
    .requiredOption(
      '--operation <list>',
      'read, write, create, delete, alter, describe',
      operations,
    )
    .option(
      '--subject <name>',
      'end user that the token is for; each subject has its own quota and can be revoked',
    )
    .option('--key <key>', 'the only record key that the token may write to its topics')
    .option('--read-key <key>', 'the only record key that the token may read from its topics')
    .option('--read-key-prefix <prefix>', 'the prefix of the record keys that it may read')
    .option('--ttl <time>', 'lifetime: 90s, 15m, 24h (default: 15m)', ttl)
    .action((_, command: Command) => mint(command.optsWithGlobals()))
}

function create(o: CreateOptions & GlobalOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const { principal, ttl, description } = o
    const created = await client
      .admin()
      .createToken({ principal, ...withoutUndefined({ ttlMs: ttl, description }) })
    return writeResult(o.format, created, `${created.token}\n`)
  })
}

function list(o: GlobalOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const tokens = await client.admin().listTokens()
    if (o.format === 'json') return writeJson({ tokens })
    const rows = tokens.map(({ tokenId, principal, createdAt, expiresAt, description }) => [
      tokenId,
      principal,
      iso(createdAt),
      expiresAt === null ? 'never' : iso(expiresAt),
      description || null,
    ])
    return writeText(formatTable(['ID', 'PRINCIPAL', 'CREATED', 'EXPIRES', 'DESCRIPTION'], rows))
  })
}

function revoke(id: string, o: GuardOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const revoked = await client.admin().revokeToken(id, { dryRun: o.dryRun })
    return writeOutcome(o, revoked, `revoked ${revoked.tokenId} of ${revoked.principal}\n`)
  })
}

function revokeSubject(subject: string, o: RevokeSubjectOptions & GlobalOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const { minter, jwtLifetime } = o
    if (minter === undefined) await requireMinter(client.admin())
    const revoked = await client
      .admin()
      .revokeSubject(subject, withoutUndefined({ minter, jwtLifetimeMs: jwtLifetime }))
    return writeResult(
      o.format,
      revoked,
      `revoked subject ${printableLine(subject)} of ${revoked.minter}\n`,
    )
  })
}

/** An operator's own principal has rarely minted the tokens, so the default would revoke nothing. @throws UsageError */
async function requireMinter(admin: Admin): Promise<void> {
  const principals = new Set(
    (await ifAvailable(admin.listTokens()))?.map(({ principal }) => principal),
  )
  if (principals.size === 0) return
  throw new UsageError(
    `token revoke-subject: the tokens may be from ${formatList([...principals])}`,
    'name their minter with --minter',
  )
}

function mint(o: MintOptions & GlobalOptions): Promise<void> {
  const { subject, key, readKey, readKeyPrefix } = o
  const keyed = withoutUndefined({ key, readKey, readKeyPrefix })
  if (Object.keys(keyed).length > 0 && o.topic === undefined)
    throw new UsageError(`token mint: ${key === undefined ? '--read-key' : '--key'} needs --topic`)
  const grants = [
    ...(o.topic ?? []).map(name => ({ ...grant('topic', name, o.operation), ...keyed })),
    ...(o.group ?? []).map(name => grant('group', name, o.operation)),
    ...(o.row ?? []).map(name => grant('row', name, o.operation)),
  ]
  if (grants.length === 0) throw new UsageError('token mint: specify --topic, --group or --row')
  return withBroker(o.url, async client => {
    const minted = await client
      .admin()
      .mintToken({ grants, ...withoutUndefined({ subject, ttlMs: o.ttl }) })
    return writeResult(o.format, minted, `${minted.token}\n`)
  })
}

function grant(
  resource: ScopeGrant['resource'],
  name: string,
  operations: ScopeGrant['operations'],
): ScopeGrant {
  const isPrefix = name.length > 1 && name.endsWith('*')
  return isPrefix
    ? { resource, pattern: 'prefixed', name: name.slice(0, -1), operations }
    : { resource, pattern: 'literal', name, operations }
}

const operationNames = ['read', 'write', 'create', 'delete', 'alter', 'describe'] as const

function operations(text: string): MintOptions['operation'] {
  return text.split(',').map(each => {
    const found = operationNames.find(name => name === each.trim())
    if (found === undefined)
      throw new InvalidArgumentError(`Use one or more of ${operationNames.join(', ')}.`)
    return found
  })
}

function iso(ms: number): string {
  return new Date(ms).toISOString()
}
