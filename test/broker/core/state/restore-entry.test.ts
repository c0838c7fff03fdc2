import { expect, it } from 'vitest'
import { restoreSecurityEntry } from '../../../../broker/core/state/security/restore-entry.ts'
import { SecurityRegistry } from '../../../../broker/core/state/security/security-registry.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'

it.each([Buffer.from('ab'), Uint8Array.of(97, 98)])(
  'a restored API key has one state hash for all byte array types',
  bytes => {
    const key = {
      id: 'id',
      principal: 'User:a',
      hash: bytes,
      scram: bytes,
      description: '',
      createdAt: 1,
    }
    const hashed = restoreSecurityEntry(new SecurityRegistry(new MemoryStore()), {
      kind: 'key',
      key,
    })
    expect(hashed).toEqual(['id', 'User:a', 'ab', '0', 'ab'])
  },
)
