// The Security view: tabs for ACLs, API keys, SCRAM users and quotas.

import { fill, h, heading } from '../dom.ts'
import { tabs } from '../route.ts'
import type { ClusterOperation } from '../stats.ts'
import { clusterDenial, type View, type ViewContext } from '../view.ts'
import { aclList, authenticationNotice } from './acls.ts'
import { keyList, scramUserList } from './credentials.ts'
import { quotaList } from './quotas.ts'

export const securityView: View = (context, [selected]) => {
  const guarded =
    (what: string, list: (context: ViewContext) => HTMLElement, needs?: ClusterOperation) =>
    (): HTMLElement =>
      clusterDenial(context, what, needs) ??
      h('div', {}, authenticationNotice(context), list(context))
  fill(
    context.main,
    heading(['Security']),
    ...tabs(['security'], selected, {
      acls: { title: 'ACLs', render: () => aclList(context) },
      keys: { title: 'API keys', render: guarded('API keys', keyList) },
      users: { title: 'SCRAM users', render: guarded('SCRAM users', scramUserList) },
      quotas: { title: 'Quotas', render: guarded('quotas', quotaList, 'describeConfigs') },
    }),
  )
}
