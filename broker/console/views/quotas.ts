// Lists, sets and removes the quotas of users and of Kafka client ids.

import type { Admin, ClientQuota, Quota, QuotaEntity } from '../../../client/index.ts'
import { actionsColumn, pagedTable, textColumn } from '../data-table.ts'
import { field, h, note, panel } from '../dom.ts'
import { bytes, count } from '../format.ts'
import { actionButton, type DialogAction, input } from '../forms.ts'
import { givenText, quantityOf, withoutSeparators } from '../typed-values.ts'
import { polled, type ViewContext } from '../view.ts'

type Limits = Quota & ClientQuota
type Limit = keyof Limits

interface Row {
  /** Which API manages it. */
  readonly kind: 'user' | 'client'
  readonly entity: QuotaEntity
  readonly quota: Limits
}

const labels: Readonly<Record<Limit, string>> = {
  producerByteRate: 'Produce bytes/s',
  consumerByteRate: 'Consume bytes/s',
  requestRate: 'Requests/s',
  connections: 'Connections',
  inFlightBytes: 'Bytes in flight',
  topics: 'Topics',
  partitions: 'Partitions',
  requestPercentage: 'Request percentage (no effect)',
  controllerMutationRate: 'Mutations/s (no effect)',
  connectionCreationRate: 'New connections/s (no effect)',
}
const byteRates = ['producerByteRate', 'consumerByteRate'] as const
const editable: Readonly<Record<Row['kind'], readonly Limit[]>> = {
  user: [...byteRates, 'requestRate', 'connections', 'inFlightBytes', 'topics', 'partitions'],
  client: byteRates,
}
const isBytes = (limit: string): boolean => limit.includes('Byte')
/** As in Kafka's tools. */
const defaultName = '<default>'
const nameOf = (name: string | null | undefined): string | undefined =>
  name === null ? defaultName : name

export function quotaList(context: ViewContext): HTMLElement {
  const admin = context.client.admin()
  let rows: readonly Row[] = []
  const button = (label: string, describe: () => DialogAction, row?: Row): HTMLElement =>
    actionButton(context, label, describe, {
      needs: 'alterConfigs',
      ...(row && { subject: `quota of ${subjectOf(row)}` }),
    })
  const list = pagedTable<Row>(
    'Quotas',
    [
      textColumn('User', r => r.entity.principal),
      textColumn('Client id', r => nameOf(r.entity.clientId)),
      textColumn('Address', r => nameOf(r.entity.ip)),
      textColumn('Limits', r => summaryOf(r.quota)),
      actionsColumn(
        r =>
          (r.kind === 'user' || r.entity.clientId !== undefined) &&
          button('Edit', () => editQuota(admin, r), r),
        r => button('Remove', () => removeQuota(admin, r), r),
      ),
    ],
    'No quotas.',
    button('New user quota', () => newQuota(admin, 'user', rows)),
    button('New client quota', () => newQuota(admin, 'client', rows)),
  )
  const load = async (): Promise<readonly Row[]> => {
    const [users, clients] = await Promise.all([admin.listQuotas(), admin.listClientQuotas()])
    rows = [
      ...users.map(({ principal, quota }): Row => ({ kind: 'user', entity: { principal }, quota })),
      ...clients.map((row): Row => ({ kind: 'client', ...row })),
    ]
    return rows
  }
  const rules = note(
    'Quotas apply per broker. User:* is the default for all users. ' +
      "Client quotas apply to Kafka clients, and never lift a user's quota.",
  )
  return polled(context, load, list.show, panel(list.element, rules))
}

const subjectOf = ({ entity: { principal, clientId, ip } }: Pick<Row, 'entity'>): string =>
  [principal, nameOf(clientId), nameOf(ip)].filter(name => name !== undefined).join(' ')

const summaryOf = (quota: Limits): string =>
  (Object.entries(quota) as [Limit, number][])
    .map(([limit, value]) => `${labels[limit]}: ${isBytes(limit) ? bytes(value) : count(value)}`)
    .join(', ')

function save(
  admin: Admin,
  { kind, entity }: Omit<Row, 'quota'>,
  quota: Limits | null,
): Promise<unknown> {
  return kind === 'user'
    ? admin.setQuota(entity.principal ?? '', quota)
    : admin.setClientQuota(entity, quota)
}

/** The fields for a quota's limits, and a function that reads them. Limits without a field are kept. */
function limitFields(kind: Row['kind'], quota: Limits): [readonly HTMLElement[], () => Limits] {
  const inputs = editable[kind].map(limit => {
    const placeholder = isBytes(limit) ? 'not set, or 10MiB' : 'not set'
    return [limit, input(limit, { value: quota[limit] ?? '', placeholder })] as const
  })
  const read = (): Limits => {
    const limits: Partial<Record<Limit, number>> = { ...quota }
    for (const [limit, control] of inputs) {
      const text = withoutSeparators(givenText(control))
      if (text === '') delete limits[limit]
      else if (Number(text) < 0)
        throw new Error(`${labels[limit]} cannot be negative. For no limit, leave the field empty.`)
      else if (Number.isFinite(Number(text))) limits[limit] = Number(text)
      else if (isBytes(limit)) limits[limit] = quantityOf(control, 'bytes') ?? 0
      else throw new Error(`${labels[limit]}: ${text} is not a number`)
    }
    if (Object.keys(limits).length === 0) throw new Error('Set at least one limit.')
    return limits
  }
  return [inputs.map(([limit, control]) => field(labels[limit], control)), read]
}

function newQuota(admin: Admin, kind: Row['kind'], rows: readonly Row[]): DialogAction {
  const isUser = kind === 'user'
  const user = input('principal', {
    required: isUser,
    placeholder: isUser ? 'User:alice or User:*' : 'any, or User:alice',
  })
  const client = input('client', { required: true, placeholder: `billing or ${defaultName}` })
  const [fields, read] = limitFields(kind, {})
  return {
    title: `New ${kind} quota`,
    submit: 'Save',
    body: [!isUser && field('Client id', client, true), field('User', user, true), ...fields],
    run: async () => {
      const entity = {
        ...(givenText(user) !== '' && { principal: givenText(user) }),
        ...(!isUser && { clientId: client.value === defaultName ? null : client.value }),
      }
      const subject = subjectOf({ entity })
      // Saving would drop its other limits.
      if (rows.some(row => row.kind === kind && subjectOf(row) === subject))
        throw new Error(`${subject} already has a quota. Edit that one.`)
      await save(admin, { kind, entity }, read())
      return `Set the quota of ${subject}.`
    },
  }
}

function editQuota(admin: Admin, row: Row): DialogAction {
  const [body, read] = limitFields(row.kind, row.quota)
  return {
    title: `Quota of ${subjectOf(row)}`,
    submit: 'Save',
    body,
    run: () => save(admin, row, read()).then(() => `Set the quota of ${subjectOf(row)}.`),
  }
}

function removeQuota(admin: Admin, row: Row): DialogAction {
  return {
    title: 'Remove the quota?',
    submit: 'Remove',
    typed: subjectOf(row),
    body: [h('p', {}, `This removes these limits. ${summaryOf(row.quota)}.`)],
    run: () => save(admin, row, null).then(() => `Removed the quota of ${subjectOf(row)}.`),
  }
}
