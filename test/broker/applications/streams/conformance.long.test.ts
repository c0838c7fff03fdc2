import { describe } from 'vitest'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { allowedOrigins, testConformance } from './conformance.ts'

describe('Durable Streams on one broker', () => {
  testConformance(async () => {
    const options = { authentication: 'none', loglet: 'file', allowedOrigins } as const
    const broker = await SecureBroker.start(options)
    return { url: broker.httpUrl.replace(/\/$/, ''), close: () => broker.close() }
  })
})
