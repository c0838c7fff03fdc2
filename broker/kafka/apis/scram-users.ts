// DescribeUserScramCredentials, AlterUserScramCredentials. SCRAM users are API keys, so Kafka tools cannot alter them.

import { viewOf } from '../../../wire/bytes/view.ts'
import {
  alterUserScramCredentials as alterApi,
  describeUserScramCredentials as describeApi,
} from '../../../wire/kafka/messages/security.ts'
import { defineHandler, errorFields } from '../api-handler.ts'
import { kafkaError } from '../errors.ts'

const scramMechanisms = [1, 2]

export const describeUserScramCredentials = defineHandler({
  api: describeApi,
  versions: [0, 0],
  async handle(ctx, { users }) {
    const { caller, context } = ctx
    try {
      caller.access?.requireCluster('describe')
      await context.broker.fresh()
      const iterationsById = new Map(
        [...context.broker.security.apiKeys()].flatMap(({ id, scram }) =>
          scram === undefined ? [] : [[id, viewOf(scram).getUint32(0)]],
        ),
      )
      const names = users?.length ? users.map(({ name }) => name) : [...iterationsById.keys()]
      const described = names.map(name => {
        const iterations = iterationsById.get(name)
        if (iterations === undefined)
          return {
            name,
            errorCode: kafkaError.resourceNotFound,
            errorMessage: 'unknown user: SCRAM user names are API key ids',
          }
        return {
          name,
          errorCode: 0,
          credentials: scramMechanisms.map(mechanism => ({ mechanism, iterations })),
        }
      })
      return { errorCode: 0, users: described }
    } catch (error) {
      return errorFields(ctx, error)
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode }),
})

export const alterUserScramCredentials = defineHandler({
  api: alterApi,
  versions: [0, 0],
  handle: (_, { deletions, upsertions }) => ({
    users: [...deletions, ...upsertions].map(({ name }) => ({
      name,
      errorCode: kafkaError.unacceptableCredential,
      errorMessage:
        'SCRAM users are API keys: create them with `logloom token create`, revoke them with `logloom token revoke`',
    })),
  }),
  errorResponse: ({ deletions, upsertions }, errorCode) => ({
    users: [...deletions, ...upsertions].map(({ name }) => ({ name, errorCode })),
  }),
})
