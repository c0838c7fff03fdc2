// The topic setting that makes a topic's deletion fail (docs/reference/configuration.md).

import { shellCommand } from './text/shell-quote.ts'

export const deletionProtectionKey = 'logloom.deletion.protection'

export function isProtected(topic: { readonly config: Readonly<Record<string, string>> }): boolean {
  return topic.config[deletionProtectionKey] === 'true'
}

/** Includes the remedy, because Kafka's errors have no hint. */
export function protectionMessage(topic: string): string {
  const command = shellCommand([
    'logloom',
    'topic',
    'alter',
    topic,
    '--unset',
    deletionProtectionKey,
  ])
  return `${topic} is protected against deletion: to delete it, first run \`${command}\``
}
