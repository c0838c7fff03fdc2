// Share group change listeners, registered by requests that wait for records.

import { addTo, removeFrom } from '../state/set-map.ts'

type Listener = () => void

export class GroupWatch {
  private readonly listeners = new Map<string, Set<Listener>>()

  /** Returns a function that removes the listener. */
  on(group: string, listener: Listener): () => void {
    addTo(this.listeners, group, listener)
    return () => removeFrom(this.listeners, group, listener)
  }

  /** Calls the listeners of the given groups, and clears the set. */
  wake(touched: Set<string>): void {
    if (touched.size === 0) return
    const names = [...touched]
    touched.clear()
    for (const name of names) for (const listener of this.listeners.get(name) ?? []) listener()
  }
}
