// Finds the watchers of a key. A search costs one hash lookup per distinct prefix length, however many watchers exist.

import { keyText } from '../../../../wire/tables.ts'
import { addTo, removeFrom } from '../../../core/state/set-map.ts'

/** One key, or all keys with a prefix. */
export interface KeySelector {
  readonly bytes: Uint8Array
  readonly isPrefix: boolean
}

export class KeyIndex<T> {
  private readonly byKey = new Map<string, Set<T>>()
  private readonly byPrefix = new Map<string, Set<T>>()
  private readonly byPrefixLength = new Map<number, Set<T>>()

  add({ bytes, isPrefix }: KeySelector, item: T): void {
    addTo(isPrefix ? this.byPrefix : this.byKey, keyText(bytes), item)
    if (isPrefix) addTo(this.byPrefixLength, bytes.length, item)
  }

  remove({ bytes, isPrefix }: KeySelector, item: T): void {
    removeFrom(isPrefix ? this.byPrefix : this.byKey, keyText(bytes), item)
    if (isPrefix) removeFrom(this.byPrefixLength, bytes.length, item)
  }

  forEachMatch(key: Uint8Array, visit: (item: T) => void): void {
    const text = keyText(key)
    this.byKey.get(text)?.forEach(visit)
    for (const length of this.byPrefixLength.keys())
      if (length <= text.length) this.byPrefix.get(text.slice(0, length))?.forEach(visit)
  }
}
