import { expect, it } from 'vitest'
import { resolveSettings } from '../../../../broker/applications/settings.ts'
import { silentLogger } from '../../../../broker/core/host/logger.ts'
import { Authenticator } from '../../../../broker/core/security/authenticator.ts'
import { ScopedTokens } from '../../../../broker/core/security/scoped-tokens.ts'
import { newSecret } from '../../../../broker/core/security/secrets.ts'
import { nodeClock, nodeRandom } from '../../../../loglets/ports/node-clock.ts'
import { LogloomError } from '../../../../wire/errors.ts'

it.each([true, false])(
  'an unknown API key is retriable only if the log cannot be read (%s)',
  async fails => {
    const codes: unknown[] = []
    const authenticator = new Authenticator({
      clock: nodeClock,
      random: nodeRandom,
      settings: resolveSettings({ flags: { authentication: 'required' } }),
      adminToken: undefined,
      scopedTokens: new ScopedTokens(new Uint8Array(32)),
      keys: {
        apiKey: () => undefined,
        scramCredential: () => undefined,
        scramCredentials: () => [],
        revocation: () => undefined,
      },
      catchUp: async () => {
        if (fails) throw new LogloomError('LOG_UNAVAILABLE', 'no quorum')
      },
      logger: { ...silentLogger, warn: (fields: { code?: string }) => codes.push(fields.code) },
    })
    await expect(
      authenticator.authenticate(`llk_${'a'.repeat(16)}_${newSecret()}`, 'client'),
    ).rejects.toMatchObject({ code: 'AUTHENTICATION_FAILED', retriable: fails })
    expect(codes.includes('LOG_UNAVAILABLE')).toBe(fails)
  },
)
