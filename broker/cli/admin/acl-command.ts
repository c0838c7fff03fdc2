// `logloom acl …`: manages ACLs, with flags modeled on kafka-acls.

import { type Command, InvalidArgumentError } from 'commander'
import type { AclBinding, AclFilter, NewAclBinding } from '../../../client/index.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { operationsOn } from '../../core/security/acl.ts'
import { aclOperations, allOperations } from '../../core/security/grant.ts'
import { withBroker } from '../base/broker-client.ts'
import { UsageError } from '../base/exit-codes.ts'
import { collect, examples, type GlobalOptions } from '../base/options.ts'
import { writeJson, writeResult, writeText } from '../base/output.ts'
import { formatTable } from '../base/table.ts'

interface RuleOptions {
  readonly allowPrincipal?: readonly string[]
  readonly denyPrincipal?: readonly string[]
  readonly operation?: readonly AclBinding['operation'][] | undefined
  readonly topic?: readonly string[]
  readonly group?: readonly string[]
  readonly transactionalId?: readonly string[]
  readonly cluster?: boolean
  readonly host?: readonly string[]
  readonly pattern?: AclFilter['pattern']
  readonly dryRun?: boolean
  readonly all?: boolean
}

type AclOptions = RuleOptions & GlobalOptions
type PrincipalFilter = Pick<AclFilter, 'principal' | 'permission' | 'host'>
type ResourceFilter = Pick<AclFilter, 'resource' | 'name' | 'pattern'>

const filterPatternHelp = 'literal, prefixed, or match (any ACL that applies to the name)'

export function addAclCommand(program: Command): void {
  const acl = program.command('acl').description('manage access control lists (ACLs)')
  addRuleOptions(acl.command('create'))
    .description('allow or deny operations on topics, groups, transactional ids or the cluster')
    .option('--pattern <kind>', 'how names are matched: literal or prefixed', pattern)
    .option('--dry-run', 'show what would be created')
    .addHelpText(
      'after',
      examples(
        'logloom acl create --allow-principal User:alice --operation read,write --topic orders',
        "logloom acl create --allow-principal 'User:*' --operation read --topic pub- --pattern prefixed",
        'logloom acl create --deny-principal User:bob --operation read --topic salaries',
        'logloom acl create --allow-principal User:ops --operation alter,describe --cluster',
        'logloom acl create --allow-principal User:etl --operation write --transactional-id etl --host 10.0.0.0/8',
      ),
    )
    .action((_, command: Command) => create(command.optsWithGlobals()))
  addRuleOptions(acl.command('list'))
    .description('list ACLs, optionally filtered')
    .option('--pattern <kind>', filterPatternHelp, filterPattern)
    .addHelpText(
      'after',
      examples('logloom acl list', 'logloom acl list --topic orders --pattern match'),
    )
    .action((_, command: Command) => list(command.optsWithGlobals()))
  addRuleOptions(acl.command('delete'))
    .description('delete matching ACLs')
    .option('--pattern <kind>', filterPatternHelp, filterPattern)
    .option('--all', 'delete all ACLs')
    .option('--dry-run', 'show what would be deleted')
    .addHelpText(
      'after',
      examples(
        'logloom acl delete --allow-principal User:alice --topic orders --dry-run',
        'logloom acl delete --allow-principal User:alice --deny-principal User:alice',
      ),
    )
    .action((_, command: Command) => remove(command.optsWithGlobals()))
}

function addRuleOptions(command: Command): Command {
  return command
    .option('--allow-principal <name>', "User:NAME, or 'User:*' for all users; repeatable", collect)
    .option('--deny-principal <name>', 'principal to deny; overrides allow; repeatable', collect)
    .option(
      '--operation <list>',
      'read, write, create, delete, alter, describe, describeConfigs, alterConfigs, or all',
      operations,
    )
    .option('--topic <name>', "topic name, or '*' for all; repeatable", collect)
    .option('--group <name>', "group name, or '*' for all; repeatable", collect)
    .option('--transactional-id <id>', "transactional id, or '*' for all; repeatable", collect)
    .option('--cluster', 'the cluster resource')
    .option('--host <address>', "client's IP address or CIDR range, or '*'; repeatable", collect)
}

function create(o: AclOptions): Promise<void> {
  const bindings = filtersOf(o).map(bindingOf)
  return withBroker(o.url, async client => {
    const dryRun = o.dryRun === true
    const created = dryRun ? 0 : (await client.admin().createAcls(bindings)).created
    if (o.format === 'json') return writeJson({ bindings, created, dryRun })
    const existing = bindings.length - created
    const text = dryRun
      ? `would create ${pluralize(bindings.length, 'ACL')}\n`
      : `created ${pluralize(created, 'ACL')}${existing > 0 ? `, ${existing} already existed` : ''}\n`
    return writeText(tableOf(bindings) + text)
  })
}

function list(o: AclOptions): Promise<void> {
  const filters = selectorsOf(o)
  return withBroker(o.url, async client => {
    const bindings = await collectDistinct(filters, filter => client.admin().listAcls({ filter }))
    return writeResult(o.format, { bindings }, tableOf(bindings))
  })
}

function remove(o: AclOptions): Promise<void> {
  const filters = selectorsOf(o)
  const isEverything = filtersOf(o).some(filter => Object.keys(filter).length === 0)
  if (isEverything && o.all !== true) throw new UsageError('acl delete: specify a filter or --all')
  if (!isEverything && o.all === true)
    throw new UsageError('acl delete: --all cannot be combined with filters')
  const dryRun = o.dryRun === true
  return withBroker(o.url, async client => {
    const deleted = await collectDistinct(filters, filter =>
      client.admin().deleteAcls(filter, { dryRun }),
    )
    if (o.format === 'json') return writeJson({ deleted, dryRun })
    const verb = dryRun ? 'would delete' : 'deleted'
    return writeText(`${tableOf(deleted)}${verb} ${pluralize(deleted.length, 'ACL')}\n`)
  })
}

/** For listing and deleting, `all` also selects the operations that it includes. */
function selectorsOf(o: RuleOptions): readonly AclFilter[] {
  return filtersOf(o.operation === aclOperations ? { ...o, operation: undefined } : o)
}

/** Every combination of principal, host, resource and operation. */
function filtersOf(o: RuleOptions): readonly AclFilter[] {
  const principals: PrincipalFilter[] = [
    ...(o.allowPrincipal ?? []).map(principal => ({ principal, permission: 'allow' as const })),
    ...(o.denyPrincipal ?? []).map(principal => ({ principal, permission: 'deny' as const })),
  ]
  const kind = o.pattern === undefined ? {} : { pattern: o.pattern }
  const resources: ResourceFilter[] = [
    ...(o.topic ?? []).map(name => ({ resource: 'topic' as const, name, ...kind })),
    ...(o.group ?? []).map(name => ({ resource: 'group' as const, name, ...kind })),
    ...(o.transactionalId ?? []).map(name => ({
      resource: 'transactionalId' as const,
      name,
      ...kind,
    })),
    ...(o.cluster === true ? [{ resource: 'cluster' as const }] : []),
  ]
  const operationFilters = (o.operation ?? []).map(operation => ({ operation }))
  // `all` expands to the operations that apply to the resource: a group, for example, has no write operation.
  const isAll = aclOperations.every(name => o.operation?.includes(name))
  const applies = (on: AclFilter['resource'], { operation }: AclFilter): boolean =>
    !isAll || on === undefined || operation === undefined || operationsOn[on].includes(operation)
  const any = [o.pattern === undefined || resources.length > 0 ? {} : kind]
  const hosts = orAny((o.host ?? []).map(host => ({ host })))
  const clients = orAny(principals).flatMap(each => hosts.map(host => ({ ...each, ...host })))
  return clients.flatMap(a =>
    (resources.length > 0 ? resources : any).flatMap(b =>
      orAny(operationFilters)
        .filter(c => applies('resource' in b ? b.resource : undefined, c))
        .map(c => ({ ...a, ...b, ...c })),
    ),
  )
}

function orAny<T extends object>(list: readonly T[]): readonly Partial<T>[] {
  return list.length > 0 ? list : [{}]
}

/** @throws UsageError naming the missing option */
function bindingOf({
  principal,
  permission,
  resource,
  operation,
  name,
  pattern: kind,
  host = '*',
}: AclFilter): NewAclBinding {
  if (principal === undefined || permission === undefined)
    throw new UsageError('acl create: specify --allow-principal or --deny-principal')
  if (resource === undefined)
    throw new UsageError('acl create: specify --topic, --group, --transactional-id or --cluster')
  if (operation === undefined) throw new UsageError('acl create: --operation is required')
  return {
    principal,
    permission,
    resource,
    operation,
    ...(name === undefined ? {} : { name }),
    pattern: kind === 'prefixed' ? 'prefixed' : 'literal',
    ...(host === '*' ? {} : { host }),
  }
}

async function collectDistinct(
  filters: readonly AclFilter[],
  find: (filter: AclFilter) => Promise<readonly AclBinding[]>,
): Promise<readonly AclBinding[]> {
  const found = new Map<string, AclBinding>()
  for (const filter of filters)
    for (const binding of await find(filter)) found.set(JSON.stringify(binding), binding)
  return [...found.values()]
}

/** The host is shown only if a binding has one. */
function tableOf(bindings: readonly NewAclBinding[]): string {
  const hasHosts = bindings.some(({ host }) => host !== undefined)
  const rows = bindings.map(binding => [
    binding.principal,
    binding.permission ?? 'allow',
    binding.operation,
    binding.resource,
    binding.pattern ?? 'literal',
    binding.name ?? 'logloom',
    ...(hasHosts ? [binding.host ?? '*'] : []),
  ])
  const headers = ['PRINCIPAL', 'PERMISSION', 'OPERATION', 'RESOURCE', 'PATTERN', 'NAME']
  return formatTable(hasHosts ? [...headers, 'HOST'] : headers, rows)
}

function operations(text: string): readonly AclBinding['operation'][] {
  if (text.trim() === 'all') return aclOperations
  return text.split(',').map(each => {
    const found = allOperations.find(name => name.toLowerCase() === each.trim().toLowerCase())
    if (found !== undefined) return found
    throw new InvalidArgumentError(
      `Use one or more of ${aclOperations.join(', ')}, or all. For settings: describeConfigs, alterConfigs.`,
    )
  })
}

function pattern(text: string): AclFilter['pattern'] {
  if (text === 'literal' || text === 'prefixed') return text
  throw new InvalidArgumentError('It must be literal or prefixed.')
}

function filterPattern(text: string): AclFilter['pattern'] {
  return text === 'match' ? text : pattern(text)
}
