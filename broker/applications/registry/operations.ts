// `readRegistry` and `changeRegistry` (protocol.md 19), which run the endpoints for both WebSocket and HTTP.

import { nextSlice } from '../../../wire/async/time-slice.ts'
import { invalidField } from '../../../wire/errors.ts'
import { optMap, optStr, str } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { operationOf, type RegistryCall } from '../../../wire/registry.ts'
import { tableLimits } from '../../../wire/tables.ts'
import type { ApplicationOperation } from '../../gateway/application.ts'
import type { Rule } from '../../service/permissions.ts'
import { textRows } from '../../service/response-rows.ts'
import { type Endpoint, endpoints } from './endpoints.ts'
import { shown } from './errors.ts'
import { listingBytesMax } from './queries.ts'
import { checkSubject, type Registry, RegistryRequest, topicOf } from './request.ts'

export type RegistryOperations = Readonly<
  Record<ReturnType<typeof operationOf>, ApplicationOperation<RegistryCall>>
>

const endpointOf = ({ route }: RegistryCall): Endpoint => endpoints[route] as Endpoint

const rule: Rule<RegistryCall> = (access, call) => {
  const { needs } = endpointOf(call)
  if (call.subject !== undefined)
    access.require('topic', topicOf(call.subject), needs ?? 'describe')
  else if (needs !== undefined) access.requireCluster(needs)
}

export function registryOperations(registry: Registry): RegistryOperations {
  const common: ApplicationOperation<RegistryCall> = {
    api: 'admin',
    parse,
    rule,
    async handle({ broker }, call, caller) {
      await broker.fresh()
      // All waiting requests resume together, and a large schema takes milliseconds to read and to send.
      await nextSlice()
      return { result: await endpointOf(call).handle(new RegistryRequest(registry, caller, call)) }
    },
    isListing: true,
    responseRows(_, call) {
      const bytesMax = endpointOf(call).parameters?.includes('limit')
        ? listingBytesMax
        : tableLimits.rowValueBytesMax
      return textRows({ length: Math.min(registry.catalog.bytes, bytesMax) })
    },
  }
  return {
    readRegistry: common,
    changeRegistry: { ...common, auditedFields: ['route', 'subject', 'version', 'parameters'] },
  }
}

function parse(frame: Frame): RegistryCall {
  const route = str(frame, 'route')
  if (!Object.hasOwn(endpoints, route) || operationOf(route) !== frame.op)
    throw invalidField('route', `${String(frame.op)} has no route ${shown(route)}`)
  const nameOf = (field: string): string | undefined => {
    if (route.includes(`{${field}}`)) return str(frame, field)
    if (optStr(frame, field) !== undefined) throw invalidField(field, `${route} takes no ${field}`)
    return undefined
  }
  const [subject, version, schemaId, guid] = ['subject', 'version', 'schemaId', 'guid'].map(nameOf)
  if (subject !== undefined) checkSubject(subject)
  const parameters = optMap(frame, 'parameters') ?? {}
  const known: readonly string[] = endpoints[route]?.parameters ?? []
  for (const name of Object.keys(parameters))
    if (!known.includes(name) || typeof parameters[name] !== 'string')
      throw invalidField(
        'parameters',
        `${shown(name)}: ${route} takes strings for ${known.join(', ') || 'nothing'}`,
      )
  return {
    route,
    subject,
    version,
    schemaId,
    guid,
    parameters: parameters as Record<string, string>,
    body: optMap(frame, 'body'),
  }
}
