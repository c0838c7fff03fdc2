// The revocations of subjects (security/subject.ts), in memory, with a row each in the state store.

import { packFrame } from '../../../../wire/frames/frame.ts'
import type { Revocation } from '../../security/subject.ts'
import { heapWeights, sizeOf } from '../heap-size.ts'
import { prefixRange, revocationKey } from '../store/keys.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import { unpackTrusted } from '../trusted-frame.ts'

export const revocationsMax = 250_000
/** Lower than the total, so that one minter cannot keep the others from revoking. */
export const revocationsPerMinterMax = 50_000

export class RevocationRegistry {
  private readonly onChange: (op: StoreOp) => void
  private readonly byMinter = new Map<string, Map<string, Revocation>>()
  count = 0
  heapBytes = 0

  constructor(onChange: (op: StoreOp) => void) {
    this.onChange = onChange
  }

  load(store: StateStore): void {
    for (const [, value] of store.range(prefixRange(28)))
      this.index(unpackTrusted(value) as unknown as Revocation)
  }

  get(minter: string, subject: string): Revocation | undefined {
    return this.byMinter.get(minter)?.get(subject)
  }

  *all(): Iterable<Revocation> {
    for (const subjects of this.byMinter.values()) yield* subjects.values()
  }

  /** The limit that this revocation would exceed, if any. */
  limitFor({ minter, subject }: Revocation): readonly [name: string, limit: number] | undefined {
    const subjects = this.byMinter.get(minter)
    if (subjects?.has(subject) === true) return undefined
    if ((subjects?.size ?? 0) >= revocationsPerMinterMax)
      return ['revocationsPerMinterMax', revocationsPerMinterMax]
    return this.count >= revocationsMax ? ['revocationsMax', revocationsMax] : undefined
  }

  /** Replaces the subject's revocation. */
  set({ minter, subject, time, expiresAt }: Revocation): void {
    const row = { minter, subject, time, ...(expiresAt === undefined ? {} : { expiresAt }) }
    this.index(row)
    this.onChange({ type: 'put', key: revocationKey(minter, subject), value: packFrame(row) })
  }

  delete({ minter, subject }: Revocation): void {
    const subjects = this.byMinter.get(minter)
    if (subjects?.delete(subject) !== true) return
    this.count--
    this.heapBytes -= revocationBytes(minter, subject)
    if (subjects.size === 0) this.byMinter.delete(minter)
    this.onChange({ type: 'delete', key: revocationKey(minter, subject) })
  }

  private index(revocation: Revocation): void {
    const { minter, subject } = revocation
    const subjects = this.byMinter.get(minter) ?? new Map<string, Revocation>()
    this.byMinter.set(minter, subjects)
    if (!subjects.has(subject)) {
      this.count++
      this.heapBytes += revocationBytes(minter, subject)
    }
    subjects.set(subject, revocation)
  }
}

function revocationBytes(minter: string, subject: string): number {
  return 2 * heapWeights.mapEntry + sizeOf([minter, subject])
}
