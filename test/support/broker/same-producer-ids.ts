import { onTestFinished, vi } from 'vitest'
import { Producers } from '../../../broker/core/state/producers/producers.ts'

/** Makes the brokers that a test starts issue the same producer ids, so that their results can be compared. */
export function useSameProducerIds(): void {
  const spy = vi.spyOn(Producers.prototype, 'beginRange').mockImplementation(function (
    this: Producers,
  ) {
    this.nextRandomId ??= 2 ** 48
  })
  onTestFinished(() => spy.mockRestore())
}
