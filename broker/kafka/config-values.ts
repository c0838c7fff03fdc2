// Config values as text. Kafka parses a value and prints it again, so tools expect that form when they read it back.

import type { TopicSetting } from '../core/config/topic-settings.ts'

/** Kafka's form of a valid stored value. */
export function formatValue(type: TopicSetting['type'], value: string): string {
  if (type === 'list') return splitList(value).join(',')
  if (type === 'boolean') return value.toLowerCase()
  if (type === 'double') return formatDouble(Number(value))
  return type !== 'string' && /^-?\d+$/.test(value) ? String(BigInt(value)) : value
}

export function splitList(value: string): readonly string[] {
  return value
    .split(',')
    .map(item => item.trim())
    .filter(Boolean)
}

/** Java's `Double.toString`, for a ratio from 0 to 1. */
function formatDouble(value: number): string {
  const text = value === 0 || value >= 0.001 ? String(value) : value.toExponential()
  return text.replace(/^\d(?=e|$)/, '$&.0').replace('e', 'E')
}
