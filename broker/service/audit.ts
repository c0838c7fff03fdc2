// The audit log: one line for each attempted admin change, with its outcome. Denied requests are logged by
// broker/core/security/denial-log.ts instead. Fields are allowlisted per operation, so no secret can be logged. A no-op
// has its own outcome, and a rejected request never looks as if it had created something.

import { redactSpec } from '../../loglets/spec.ts'
import type { LogloomError } from '../../wire/errors.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import { wireLimits } from '../../wire/limits.ts'
import type { HandlerContext } from './context.ts'

/** The request's fields; empty if it could not be parsed. */
export type Subject = Readonly<Record<string, unknown>>
/** Selects the fields to log. */
type FieldSelector = (request: Subject) => Subject

const listedMax = 20
const textLengthMax = 300

const fields =
  (...keys: readonly string[]): FieldSelector =>
  request =>
    Object.fromEntries(
      keys.filter(key => request[key] !== undefined).map(key => [key, truncate(request[key])]),
    )

/** A spec with a password is rejected, but the attempt is logged. */
const withSpec =
  (select: FieldSelector): FieldSelector =>
  ({ spec, ...rest }) =>
    select({ ...rest, spec: typeof spec === 'string' ? redactSpec(spec) : spec })

const audited: ReadonlyMap<string, FieldSelector> = new Map<string, FieldSelector>([
  ['createTopic', fields('topic', 'partitions', 'config')],
  ['deleteTopic', fields('topic')],
  ['alterTopic', fields('topic', 'partitions', 'config', 'unset')],
  ['deleteRecords', fields('topic', 'partition', 'before')],
  ['resetOffsets', fields('group', 'topics', 'to', 'dryRun')],
  ['deleteGroup', fields('group')],
  ['deleteOffsets', fields('group', 'topics', 'dryRun')],
  ['alterGroupConfig', fields('group', 'config', 'remove', 'dryRun')],
  ['deleteShareOffsets', fields('group', 'topics')],
  ['openSnapshot', fields('security')],
  ['openPastSnapshot', fields('snapshot', 'asOf', 'security')],
  ['startRestore', fields('asOf', 'topics', 'groups', 'rename', 'replaceOffsets', 'dryRun')],
  ['cancelRestore', fields('restoreId')],
  ['setHistory', fields('windowMs', 'mirrorWindowMs')],
  ['restoreTopic', fields('restore', 'index')],
  ['importTopic', fields('restore', 'sourceId')],
  ['restoreState', fields('restore', 'kind')],
  ['finishRestore', fields('restore', 'topics', 'offsetJump')],
  ['dropRestore', fields('restore')],
  ['switchLog', withSpec(fields('spec', 'expectedIndex'))],
  ['sealLog', fields()],
  ['retirePrefix', withSpec(fields('spec'))],
  ['changeMirror', withSpec(fields('action', 'spec', 'acks'))],
  ['confirmTime', fields('time')],
  ['drainLogDir', fields('dir', 'node')],
  ['moveSegment', withSpec(fields('index', 'spec'))],
  ['trimLog', fields('lsn', 'force', 'cutHistory')],
  ['closeConnection', fields('connection')],
  ['abortTransaction', fields('transaction')],
  ['addNode', fields('node', 'peerUrl')],
  ['drainNode', fields('node', 'cancel')],
  ['removeNode', fields('node', 'force')],
  ['createToken', fields('tokenId', 'principal', 'description', 'expiresAt', 'ttlMs')],
  ['revokeToken', fields('tokenId')],
  ['revokeSubject', fields('subject', 'minter', 'jwtLifetimeMs')],
  ['createAcls', fields('bindings')],
  ['deleteAcls', fields('filter', 'dryRun')],
  ['setQuota', fields('principal', 'quota')],
  ['setClientQuota', fields('entity', 'quota')],
  [
    'setScramCredential',
    request => ({
      ...fields('principal', 'mechanism')(request),
      deleted: request['password'] === null,
    }),
  ],
])

const notFound = 'not-found'
/** Outcomes for successful no-ops, where `ok` would be misleading. */
const noOpOutcomes: ReadonlyMap<string, (reply: Frame) => string | undefined> = new Map([
  ['closeConnection', ({ closed }: Frame) => (closed === true ? undefined : notFound)],
  ['abortTransaction', ({ aborted }: Frame) => (aborted === true ? undefined : notFound)],
])

/** The field that holds the id of the resource that a request creates. */
const createdIdFields: ReadonlyMap<string, string> = new Map([['createToken', 'tokenId']])
/** These errors, like all retriable ones, guarantee that nothing was created. */
const rejectedEarly: ReadonlySet<string> = new Set([
  'INVALID_REQUEST',
  'NUMBER_OUT_OF_RANGE',
  'LIMIT_EXCEEDED',
])

function selectorOf({ applications }: HandlerContext, op: string): FieldSelector | undefined {
  const keys = applications.operations[op]?.auditedFields
  return keys === undefined ? audited.get(op) : fields(...keys)
}

export function isAudited(context: HandlerContext, op: string): boolean {
  return selectorOf(context, op) !== undefined
}

/** The log line for a request that returned `reply` or failed with `error`. */
export function auditLine(
  context: HandlerContext,
  op: string,
  request: Subject,
  error: LogloomError | undefined,
  reply: Frame = {},
): Frame {
  const idField = createdIdFields.get(op)
  const includesId = idField === undefined || error === undefined || mayExist(error)
  const subject =
    selectorOf(context, op)?.(includesId ? request : { ...request, [idField]: undefined }) ?? {}
  const outcome = error?.code ?? noOpOutcomes.get(op)?.(reply) ?? 'ok'
  return { audit: true, op, subject: JSON.stringify(subject), outcome }
}

function mayExist({ code, retriable }: LogloomError): boolean {
  return !retriable && !rejectedEarly.has(code)
}

/** Truncates client-supplied values. */
function truncate(value: unknown, depth = 1): unknown {
  if (typeof value === 'string') return value.slice(0, textLengthMax)
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof Uint8Array) return `${value.length} bytes`
  if (depth > wireLimits.depthMax) return '…'
  if (Array.isArray(value)) {
    const more = value.length > listedMax ? [`and ${value.length - listedMax} more`] : []
    return [...value.slice(0, listedMax).map(each => truncate(each, depth + 1)), ...more]
  }
  const entries = Object.entries(value).slice(0, listedMax)
  return Object.fromEntries(
    entries.map(([key, each]) => [key.slice(0, textLengthMax), truncate(each, depth + 1)]),
  )
}
