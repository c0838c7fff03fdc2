// DescribeAcls, CreateAcls, DeleteAcls.

import {
  createAcls as createApi,
  deleteAcls as deleteApi,
  describeAcls as describeApi,
} from '../../../wire/kafka/messages/security.ts'
import type { AclBinding } from '../../security/acl.ts'
import { bindingsOf, foldBindings, matchesFilter } from '../acls.ts'
import { defineHandler, errorFields, type RequestContext } from '../api-handler.ts'

async function allAcls(ctx: RequestContext): Promise<ReturnType<typeof foldBindings>> {
  const { bindings } = await ctx.run('listAcls', {})
  return foldBindings(bindings as readonly AclBinding[])
}

export const describeAcls = defineHandler({
  api: describeApi,
  versions: [1, 3],
  async handle(ctx, filter) {
    try {
      const found = (await allAcls(ctx))
        .map(([acl]) => acl)
        .filter(acl => matchesFilter(filter, acl))
      const keyOf = (acl: (typeof found)[number]): string =>
        JSON.stringify([acl.resourceType, acl.patternType, acl.resourceName])
      const keys = [...new Set(found.map(keyOf))]
      const resources = keys.map(key => {
        const acls = found.filter(acl => keyOf(acl) === key)
        return { ...(acls[0] as (typeof found)[number]), acls }
      })
      return { errorCode: 0, resources }
    } catch (error) {
      return errorFields(ctx, error)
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
        await ctx.run('createAcls', { bindings: bindingsOf(acl) })
        results.push({ errorCode: 0 })
      } catch (error) {
        results.push(errorFields(ctx, error))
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
        const found = (await allAcls(ctx)).filter(([acl]) => matchesFilter(filter, acl))
        for (const [, bindings] of found)
          for (const binding of bindings) await ctx.run('deleteAcls', { filter: binding })
        results.push({ errorCode: 0, acls: found.map(([acl]) => acl) })
      } catch (error) {
        results.push(errorFields(ctx, error))
      }
    return { results }
  },
  errorResponse: ({ filters }, errorCode) => ({ results: filters.map(() => ({ errorCode })) }),
})
