// A loglet whose acks the test releases: they stay in order within one loglet, but not across several. It wraps a real
// loglet, so the contract still holds.

import type { Entry, Loglet, Position } from '../../loglets/contract.ts'

export interface Gate {
  readonly loglet: Loglet
  /** Appends that were started and not released yet. */
  readonly waiting: () => number
  /** Releases the oldest append; false if none is waiting. */
  readonly step: () => boolean
  /** Releases all current and future appends. */
  readonly open: () => void
}

/** Appends are written immediately, and acked when the gate releases them. */
export function gated(inner: Loglet): Gate {
  const held: (() => void)[] = []
  let opened = false
  const append = async (entry: Entry): Promise<Position> => {
    const written = inner.append(entry)
    written.catch(() => {})
    if (!opened) await new Promise<void>(resolve => held.push(resolve))
    return written
  }
  const step = (): boolean => {
    const next = held.shift()
    next?.()
    return next !== undefined
  }
  return {
    loglet: new Proxy(inner, {
      get: (target, key) => {
        if (key === 'append') return append
        const value: unknown = Reflect.get(target, key, target)
        return typeof value === 'function' ? (value.bind(target) as unknown) : value
      },
    }),
    waiting: () => held.length,
    step,
    open: () => {
      opened = true
      while (step());
    },
  }
}

/** Yields to the event loop, so that pending promises settle. */
export const turn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))
