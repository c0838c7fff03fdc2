// A copy is a topic that was restored under another name, next to its original
// (docs/reference/restores.md, "Copies").

import type { NamedConfig } from './topic-kind.ts'

/** The topic setting that marks a copy. Its value is the name of the original. */
export const copyOfConfigKey = 'logloom.copy.of'

/** The name of a copy's original. Undefined for other topics, and for a copy that was restored under that name. */
export function originalNameOf({ name, config }: NamedConfig): string | undefined {
  const original = config[copyOfConfigKey]
  return original === name ? undefined : original
}

export const isCopy = (topic: NamedConfig): boolean => originalNameOf(topic) !== undefined
