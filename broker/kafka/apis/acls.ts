// DescribeAcls, CreateAcls, DeleteAcls.

import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import {
  createAcls as createApi,
  deleteAcls as deleteApi,
  describeAcls as describeApi,
} from '../../../wire/kafka/messages/security.ts'
import type { AclBinding, AclFilter } from '../../core/security/acl.ts'
import { bindingsOf, type FoldedAcl, foldBindings, type KafkaAcl, matchesFilter } from '../acls.ts'
import { defineHandler, type RequestContext } from '../api-handler.ts'
import { securityErrorFields } from '../security-errors.ts'

async function allAcls(ctx: RequestContext): Promise<readonly FoldedAcl[]> {
  const { bindings } = await ctx.run('listAcls', { asStored: true })
  return foldBindings(bindings as readonly AclBinding[])
}

export const describeAcls = defineHandler({
  api: describeApi,
  versions: [1, 3],
  async handle(ctx, filter) {
    try {
      const resources = new Map<string, KafkaAcl & { readonly acls: KafkaAcl[] }>()
      for (const [acl] of await allAcls(ctx)) {
        if (!matchesFilter(filter, acl)) continue
        const key = `${acl.resourceType} ${acl.patternType} ${acl.resourceName}`
        if (resources.get(key)?.acls.push(acl) === undefined)
          resources.set(key, { ...acl, acls: [acl] })
      }
      return { errorCode: 0, resources: [...resources.values()] }
    } catch (error) {
      return securityErrorFields(ctx, error)
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode }),
})

export const createAcls = defineHandler({
  api: createApi,
  versions: [1, 3],
  async handle(ctx, { acls }) {
    const results = []
    for (const acl of acls)
      try {
        await ctx.run('createAcls', {
          bindings: bindingsOf(acl),
        })
        results.push({ errorCode: 0 })
      } catch (error) {
        results.push(securityErrorFields(ctx, error))
      }
    return { results }
  },
  errorResponse: ({ acls }, errorCode) => ({ results: acls.map(() => ({ errorCode })) }),
})

export const deleteAcls = defineHandler({
  api: deleteApi,
  versions: [1, 3],
  async handle(ctx, { filters }) {
    const results = []
    for (const filter of filters)
      try {
        await yieldIfNeeded()
        const found = (await allAcls(ctx)).filter(([acl]) => matchesFilter(filter, acl))
        for (const [, bindings] of found)
          for (const binding of bindings)
            await ctx.run('deleteAcls', { filter: exactFilter(binding) })
        results.push({ errorCode: 0, acls: found.map(([acl]) => acl) })
      } catch (error) {
        results.push(securityErrorFields(ctx, error))
      }
    return { results }
  },
  errorResponse: ({ filters }, errorCode) => ({ results: filters.map(() => ({ errorCode })) }),
})

/** Selects a binding, but not one that differs only in `separate`. */
function exactFilter(binding: AclBinding): AclFilter {
  return { separate: false, ...binding }
}
