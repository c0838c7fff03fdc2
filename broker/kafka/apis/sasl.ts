// SaslHandshake and SaslAuthenticate on a connection that is already authenticated or does not need to be.
// sasl-authenticator.ts handles them before authentication.

import {
  saslAuthenticate as authenticateApi,
  saslHandshake as handshakeApi,
} from '../../../wire/kafka/messages/security.ts'
import { defineHandler } from '../api-handler.ts'
import { kafkaError } from '../errors.ts'

export const saslHandshake = defineHandler({
  api: handshakeApi,
  versions: [0, 1],
  handle: () => ({ errorCode: kafkaError.illegalSaslState, mechanisms: [] }),
  errorResponse: (_, errorCode) => ({ errorCode, mechanisms: [] }),
})

export const saslAuthenticate = defineHandler({
  api: authenticateApi,
  versions: [0, 2],
  handle: () => ({
    errorCode: kafkaError.illegalSaslState,
    errorMessage: 'this connection is already authenticated or does not require authentication',
  }),
  errorResponse: (_, errorCode) => ({ errorCode }),
})
