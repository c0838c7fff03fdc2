// Serves the endpoints over HTTP as Confluent's clients expect: with Basic authentication, and with their errors.

import { compatibilityLevels, operationOf, schemaTypes } from '../../../../wire/registry.ts'
import { respond } from '../../../gateway/http/request.ts'
import { type Dialect, type Route, readJsonObject } from '../../../gateway/http/routes.ts'
import { endpoints, parameterHelp } from '../endpoints.ts'
import type { RegistryOperations } from '../operations.ts'
import { modes } from '../rows.ts'

const contentType = 'application/vnd.schemaregistry.v1+json'

const confluent: Dialect = {
  /** The password is the token, and the user name is ignored. */
  tokenOf({ headers }) {
    const encoded = /^Basic +(\S+) *$/i.exec(headers.authorization ?? '')?.[1]
    return encoded && /:(.+)/.exec(Buffer.from(encoded, 'base64').toString())?.[1]
  },
  formatError({ code, details, hint, message }, usualStatus) {
    const { registryCode } = details
    const isOwn = typeof registryCode === 'number'
    const remedy =
      usualStatus === 401 ? 'send a token as the password of Basic authentication' : hint
    return {
      status: isOwn ? Number(String(registryCode).slice(0, 3)) : usualStatus,
      body: JSON.stringify({
        error_code: isOwn ? registryCode : usualStatus,
        message: isOwn ? message : `${code}: ${message}${remedy && `; ${remedy}`}`,
      }),
    }
  },
}

const text = { type: 'string' }
const objectOf = (properties: object): object => ({ type: 'object', properties })

/** For /openapi.json. */
export const registrySchemas = {
  Json: {},
  Schema: objectOf({
    schema: text,
    schemaType: { enum: schemaTypes },
    references: { type: 'array', items: { $ref: '#/components/schemas/SchemaReference' } },
    id: { type: 'integer', description: 'Only for an import' },
  }),
  SchemaReference: objectOf({ name: text, subject: text, version: { type: 'integer' } }),
  Config: objectOf({
    compatibility: { enum: compatibilityLevels },
    normalize: { type: 'boolean' },
  }),
  Mode: objectOf({ mode: { enum: modes } }),
}

export function registryRoutes(operations: RegistryOperations): readonly Route[] {
  return Object.entries(endpoints).map(([route, { summary, parameters = [] }]) => {
    const [method, path] = route.split(' ') as [Route['method'], string]
    const fields = Array.from(path.matchAll(/\{(\w+)\}/g), ([, name = '']) => name)
    const hasBody = method === 'POST' || method === 'PUT'
    const op = operationOf(route)
    return {
      method,
      path,
      summary: `Schema registry: ${summary}`,
      parameters: Object.fromEntries(parameters.map(name => [name, parameterHelp[name]])),
      ...(hasBody && {
        body: method === 'POST' ? 'Schema' : path.startsWith('/mode') ? 'Mode' : 'Config',
      }),
      responseSchema: path.endsWith('/schema') ? 'Text' : 'Json',
      dialect: confluent,
      async run(http, names) {
        // A read may have other parameters, such as the subject that would select a context.
        const query = [...new URLSearchParams(http.query)].filter(([name]) =>
          parameters.some(each => each === name),
        )
        const call = {
          route,
          ...Object.fromEntries(fields.map((field, i) => [field, names[i]])),
          parameters: Object.fromEntries(query),
          body: hasBody ? await readJsonObject(http) : undefined,
        }
        const { result } = await http.send(op, operations[op], call)
        respond(
          http.response,
          200,
          contentType,
          typeof result === 'string' ? result : JSON.stringify(result),
        )
      },
    }
  })
}
