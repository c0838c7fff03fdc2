// Gives equal values one object while it is referenced, so that `===`, `Map` and `Set` treat them like strings.

/** Returns a function that gives the live object with this id, or else a new one from `create`. */
export function interner<T extends object>(): (id: string, create: () => T) => T {
  const live = new Map<string, WeakRef<T>>()
  let collected: FinalizationRegistry<string> | undefined
  return (id, create) => {
    // Some edge runtimes have no weak references.
    if (typeof WeakRef === 'undefined') return create()
    const known = live.get(id)?.deref()
    if (known !== undefined) return known
    const created = create()
    live.set(id, new WeakRef(created))
    collected ??= new FinalizationRegistry(key => {
      if (live.get(key)?.deref() === undefined) live.delete(key)
    })
    collected.register(created, id)
    return created
  }
}
