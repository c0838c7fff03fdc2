// The tests that every metastore must pass (architecture.md 4.3).

import { expect, it } from 'vitest'
import type { MetaStore } from '../../../loglets/metastore/metastore.ts'

export const text = (s: string): Uint8Array => new TextEncoder().encode(s)
export const said = (bytes: Uint8Array | undefined): string | undefined =>
  bytes === undefined ? undefined : new TextDecoder().decode(bytes)

/** `make` returns an empty metastore. */
export function testMetaStoreContract(make: () => MetaStore, rounds = 20): void {
  it('is at version 0 without a value before the first write', async () => {
    expect(await make().read()).toEqual({ value: undefined, version: 0 })
  })

  it('writes only at the expected version, and otherwise returns the current value', async () => {
    const store = make()
    expect(await store.write(text('one'), 0)).toEqual({ ok: true, version: 1 })
    expect(await store.write(text('two'), 1)).toEqual({ ok: true, version: 2 })
    const stale = await store.write(text('late'), 1)
    expect(stale.ok).toBe(false)
    expect(stale.version).toBe(2)
    expect(said(stale.ok ? undefined : stale.value)).toBe('two')
    const { value, version } = await store.read()
    expect([said(value), version]).toEqual(['two', 2])
  })

  it('lets exactly one of many racing writers win, round after round', async () => {
    const store = make()
    for (let version = 0; version < rounds; version++) {
      const results = await Promise.all(
        Array.from({ length: 8 }, (_, i) => store.write(text(`${version}/${i}`), version)),
      )
      const winner = results.findIndex(r => r.ok)
      expect(results.filter(r => r.ok)).toHaveLength(1)
      expect(said((await store.read()).value)).toBe(`${version}/${winner}`)
    }
  })

  it('keeps its own copy of what was written', async () => {
    const store = make()
    const value = text('mine')
    await store.write(value, 0)
    value.fill(0)
    expect(said((await store.read()).value)).toBe('mine')
  })
}
