// Lists, creates and deletes ACLs.

import type { AclBinding, NewAclBinding } from '../../../client/index.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { actionsColumn, pagedTable, textColumn } from '../data-table.ts'
import { badge, field, h, note, notice, panel } from '../dom.ts'
import { actionButton, checkbox, type DialogAction, input, select } from '../forms.ts'
import { givenText } from '../typed-values.ts'
import { clusterDenial, polled, type ViewContext } from '../view.ts'

type Resource = AclBinding['resource']

const configOperations = ['describeConfigs', 'alterConfigs'] as const
/** The operations that have an effect on each resource. */
const operationsOf: Readonly<Partial<Record<Resource, readonly AclBinding['operation'][]>>> = {
  topic: ['read', 'write', 'create', 'delete', 'describe', 'alter', ...configOperations],
  group: ['read', 'delete', 'describe', 'alter', ...configOperations],
  cluster: ['create', 'describe', 'alter', ...configOperations, 'clusterAction'],
  transactionalId: ['write', 'describe'],
}

/** Says that nothing is enforced, if authentication is off. */
export const authenticationNotice = ({ stats }: ViewContext): HTMLElement | false =>
  stats.health?.authentication === 'none' &&
  notice(
    'Authentication is off: every client has full access, and ACLs are not enforced. ' +
      'ACLs, API keys, SCRAM users and user quotas take effect once the brokers run with ',
    h('code', {}, '--authentication required'),
    '.',
  )

/** All ACLs, or those that apply to `topic`. */
export function aclList(context: ViewContext, topic?: string): HTMLElement {
  const denial = clusterDenial(context, 'ACLs')
  if (denial !== undefined) return denial
  const list = pagedTable<AclBinding>(
    'ACLs',
    [
      textColumn('Principal', a => a.principal),
      {
        title: 'Permission',
        value: a => a.permission,
        cell: a => badge(a.permission, a.permission === 'allow' ? 'good' : 'bad'),
      },
      textColumn('Operation', a => a.operation),
      textColumn('Resource', a => a.resource),
      textColumn('Name', a => a.name),
      textColumn('Pattern', a => a.pattern),
      textColumn('Host', a => a.host ?? '*'),
      actionsColumn(a =>
        actionButton(context, 'Delete', () => deleteAcl(context, a), {
          subject: sentenceOf(a),
          needs: 'alter',
        }),
      ),
    ],
    topic === undefined ? 'No ACLs.' : 'No ACL applies to this topic.',
    actionButton(context, 'New ACL', () => createAcls(context, topic), { needs: 'alter' }),
  )
  const filter =
    topic === undefined ? {} : ({ resource: 'topic', name: topic, pattern: 'match' } as const)
  const rules = note('Deny overrides allow. Super users and the admin token bypass ACLs.')
  const load = (): Promise<readonly AclBinding[]> => context.client.admin().listAcls({ filter })
  return h(
    'div',
    {},
    authenticationNotice(context),
    polled(context, load, list.show, panel(list.element, rules)),
  )
}

function sentenceOf(binding: AclBinding): string {
  const { permission, principal, operation, resource, pattern, name, host } = binding
  const target = `${resource} ${pattern === 'prefixed' ? 'with the prefix ' : ''}${name}`
  return `${permission} ${principal} ${operation} on ${target}${host === undefined ? '' : ` from ${host}`}`
}

function createAcls({ client }: ViewContext, topic = ''): DialogAction {
  const principal = input('principal', { required: true, placeholder: 'User:alice or User:*' })
  const permission = select('permission', ['allow', 'deny'])
  const resource = select('resource', Object.keys(operationsOf))
  const pattern = select('pattern', ['literal', 'prefixed'])
  const name = input('name', { value: topic, required: true, placeholder: '* matches all' })
  const host = input('host', { placeholder: 'all, or an IP address or CIDR range' })
  const operations = h('fieldset')
  const update = (): void => {
    for (const control of [name, pattern]) control.disabled = resource.value === 'cluster'
    const boxes = (operationsOf[resource.value as Resource] ?? []).map(value =>
      checkbox(value, input('operation', { value })),
    )
    operations.replaceChildren(h('legend', {}, 'Operations'), ...boxes)
  }
  resource.addEventListener('change', update)
  update()
  return {
    title: 'New ACL',
    submit: 'Create',
    body: [
      field('Principal', principal, true),
      field('Permission', permission),
      field('Resource', resource),
      field('Pattern', pattern),
      field('Name', name, true),
      operations,
      field('Host', host, true),
    ],
    run: async () => {
      const checked = [...operations.querySelectorAll<HTMLInputElement>(':checked')]
      if (checked.length === 0) throw new Error('Select at least one operation.')
      const common = {
        principal: principal.value.trim(),
        permission: permission.value,
        resource: resource.value,
        ...(!name.disabled && { pattern: pattern.value, name: name.value }),
        ...(givenText(host) !== '' && { host: givenText(host) }),
      }
      const bindings = checked.map(
        ({ value }) => ({ ...common, operation: value }) as NewAclBinding,
      )
      const { created } = await client.admin().createAcls(bindings)
      const existing = bindings.length - created
      return `Created ${pluralize(created, 'ACL')}${existing > 0 ? `; ${existing} already existed` : ''}.`
    },
  }
}

function deleteAcl({ client }: ViewContext, binding: AclBinding): DialogAction {
  return {
    title: 'Delete the ACL?',
    submit: 'Delete',
    typed: binding.principal,
    body: [h('p', {}, 'This deletes ', h('code', {}, sentenceOf(binding)), '.')],
    run: async () =>
      `Deleted ${pluralize((await client.admin().deleteAcls(binding)).length, 'ACL')}.`,
  }
}
