/** Calls `work` for each item in order, with at most `concurrency` calls in flight. @throws the first error */
export async function forEachConcurrent<T>(
  items: readonly T[],
  concurrency: number,
  work: (item: T, index: number) => Promise<void>,
): Promise<void> {
  const remaining = items.entries()
  const worker = async (): Promise<void> => {
    for (const [index, item] of remaining) await work(item, index)
  }
  await Promise.all(Array.from({ length: Math.min(concurrency, items.length) }, worker))
}

/**
 * Like {@link forEachConcurrent}, but after an error it starts no more calls and waits for those in flight, so that the
 * caller can then release what they use. @throws the first error
 */
export async function forEachConcurrentDrained<T>(
  items: readonly T[],
  concurrency: number,
  work: (item: T, index: number) => Promise<void>,
): Promise<void> {
  const errors: unknown[] = []
  await forEachConcurrent(items, concurrency, async (item, index) => {
    try {
      if (errors.length === 0) await work(item, index)
    } catch (error) {
      errors.push(error)
    }
  })
  if (errors.length > 0) throw errors[0]
}
