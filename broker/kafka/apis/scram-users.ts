// DescribeUserScramCredentials, AlterUserScramCredentials (KIP-554). API keys are described too, under their ids, but
// cannot be altered.

import { viewOf } from '../../../wire/bytes/view.ts'
import { LogloomError } from '../../../wire/errors.ts'
import {
  alterUserScramCredentials as alterApi,
  describeUserScramCredentials as describeApi,
} from '../../../wire/kafka/messages/security.ts'
import type { SaltedPassword } from '../../core/security/scram.ts'
import { scramMechanisms } from '../../core/security/scram-credential.ts'
import type { SecurityView } from '../../core/state/security/security-registry.ts'
import { defineHandler, type RequestContext } from '../api-handler.ts'
import { ApiError, kafkaError } from '../errors.ts'
import { findDuplicates } from '../find-duplicates.ts'
import { securityErrorFields } from '../security-errors.ts'

/** Kafka numbers the mechanisms from 1. */
const firstMechanism = 1

export const describeUserScramCredentials = defineHandler({
  api: describeApi,
  versions: [0, 0],
  async handle(ctx, { users }) {
    const { broker } = ctx.context
    try {
      ctx.caller.access?.requireCluster('describe')
      await broker.fresh()
      const names = users?.length ? users.map(({ name }) => name) : allUsers(broker.security)
      const duplicates = findDuplicates(users?.map(({ name }) => name) ?? [])
      const described = [...new Set(names)].map(name => {
        if (duplicates.has(name))
          return { name, errorCode: kafkaError.duplicateResource, errorMessage: 'duplicate user' }
        const credentials = credentialsOf(broker.security, name)
        if (credentials.length > 0) return { name, errorCode: 0, credentials }
        return { name, errorCode: kafkaError.resourceNotFound, errorMessage: 'unknown user' }
      })
      return { errorCode: 0, users: described }
    } catch (error) {
      return securityErrorFields(ctx, error)
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode }),
})

function allUsers(security: SecurityView): readonly string[] {
  return [
    ...[...security.scramCredentials()].map(({ principal }) => principal.slice('User:'.length)),
    ...[...security.apiKeys()].flatMap(({ id, scram }) => (scram === undefined ? [] : [id])),
  ]
}

function credentialsOf(
  security: SecurityView,
  name: string,
): readonly { readonly mechanism: number; readonly iterations: number }[] {
  const block = security.apiKey(name)?.scram
  return scramMechanisms.flatMap((mechanism, i) => {
    const iterations =
      block === undefined
        ? security.scramCredential(`User:${name}`, mechanism)?.iterations
        : viewOf(block).getUint32(0)
    return iterations === undefined ? [] : [{ mechanism: firstMechanism + i, iterations }]
  })
}

export const alterUserScramCredentials = defineHandler({
  api: alterApi,
  versions: [0, 0],
  async handle(ctx, { deletions, upsertions }) {
    const changes = [
      ...deletions.map(each => ({ ...each, password: null })),
      ...upsertions.map(({ name, mechanism, ...password }) => ({ name, mechanism, password })),
    ]
    const duplicates = findDuplicates(changes.map(({ name }) => name))
    const users = []
    for (const [name, { mechanism, password }] of new Map(changes.map(each => [each.name, each])))
      try {
        if (duplicates.has(name))
          throw new ApiError(kafkaError.duplicateResource, 'a request may alter a user only once')
        await alter(ctx, name, mechanism, password)
        users.push({ name, errorCode: 0 })
      } catch (error) {
        users.push({ name, ...securityErrorFields(ctx, error) })
      }
    return { users }
  },
  errorResponse: ({ deletions, upsertions }, errorCode) => ({
    users: [...deletions, ...upsertions].map(({ name }) => ({ name, errorCode })),
  }),
})

const codes: Readonly<Record<string, number>> = {
  INVALID_REQUEST: kafkaError.unacceptableCredential,
  UNKNOWN_TOKEN: kafkaError.resourceNotFound,
}

async function alter(
  ctx: RequestContext,
  name: string,
  code: number,
  password: SaltedPassword | null,
): Promise<void> {
  const mechanism = scramMechanisms[code - firstMechanism]
  if (mechanism === undefined)
    throw new ApiError(kafkaError.unsupportedSaslMechanism, `unknown SCRAM mechanism ${code}`)
  try {
    await ctx.run('setScramCredential', { principal: `User:${name}`, mechanism, password })
  } catch (error) {
    const errorCode = error instanceof LogloomError ? codes[error.code] : undefined
    throw errorCode === undefined ? error : new ApiError(errorCode, (error as Error).message)
  }
}
