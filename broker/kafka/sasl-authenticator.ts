// The SASL phase of a Kafka connection. As in Kafka, only ApiVersions, SaslHandshake and SaslAuthenticate are allowed
// before authentication.

import { LogloomError } from '../../wire/errors.ts'
import {
  type Api,
  type RequestHeader,
  readRequest,
  writeResponse,
} from '../../wire/kafka/codec/api.ts'
import { saslAuthenticate, saslHandshake } from '../../wire/kafka/messages/security.ts'
import type { Principal } from '../core/security/principal.ts'
import type { HandlerContext } from '../service/context.ts'
import { apiVersionsResponse } from './apis.ts'
import { kafkaError } from './errors.ts'
import { beginSasl, mechanismNames, type SaslExchange } from './sasl.ts'

export interface SaslStep {
  readonly response: readonly Uint8Array[]
  /** Set once the client is authenticated. */
  readonly principal?: Principal
  /** The connection closes after this response. */
  readonly isRejected?: true
}

export class SaslAuthenticator {
  private readonly context: HandlerContext
  private readonly address: string
  private exchange: SaslExchange | undefined
  /** After SaslHandshake v0, tokens are sent with only a length prefix and no request header. */
  private usesRawTokens = false

  constructor(context: HandlerContext, address: string) {
    this.context = context
    this.address = address
  }

  get expectsRawToken(): boolean {
    return this.usesRawTokens
  }

  /** @throws KafkaFormatError; BAD_FRAME for a request that requires authentication */
  async handleRequest(header: RequestHeader, bytes: Uint8Array): Promise<SaslStep> {
    const encode = <R>(api: Api<unknown, R>, value: R): readonly Uint8Array[] =>
      writeResponse(api, header, value)
    const versions = apiVersionsResponse(header)
    if (versions !== undefined) return { response: versions }
    if (header.key === saslHandshake.key) {
      const { mechanism } = readRequest(saslHandshake, header, bytes)
      this.exchange = beginSasl(mechanism, this.context.authenticator, this.address)
      this.usesRawTokens = header.version === 0 && this.exchange !== undefined
      const errorCode = this.exchange === undefined ? kafkaError.unsupportedSaslMechanism : 0
      return { response: encode(saslHandshake, { errorCode, mechanisms: mechanismNames }) }
    }
    if (header.key !== saslAuthenticate.key)
      throw new LogloomError(
        'BAD_FRAME',
        `a request for Kafka API ${header.key} before authentication: configure SASL in the client`,
      )
    const { authBytes: token } = readRequest(saslAuthenticate, header, bytes)
    try {
      const { principal, token: authBytes } = await this.next(token)
      const value = { errorCode: 0, authBytes }
      return { response: encode(saslAuthenticate, value), ...(principal && { principal }) }
    } catch (error) {
      if (!(error instanceof LogloomError)) throw error
      const errorCode =
        this.exchange === undefined
          ? kafkaError.illegalSaslState
          : kafkaError.saslAuthenticationFailed
      const value = { errorCode, errorMessage: error.message }
      return { response: encode(saslAuthenticate, value), isRejected: true }
    }
  }

  /** Handles a raw token. On failure, the client gets no response. */
  async handleRawToken(token: Uint8Array): Promise<SaslStep> {
    const { principal, token: reply } = await this.next(token)
    const size = Buffer.alloc(4)
    size.writeInt32BE(reply.length)
    return { response: [size, reply], ...(principal && { principal }) }
  }

  private async next(token: Uint8Array): ReturnType<SaslExchange> {
    if (this.exchange !== undefined) return this.exchange(token)
    throw new LogloomError('AUTHENTICATION_FAILED', 'SaslHandshake must precede SaslAuthenticate')
  }
}
