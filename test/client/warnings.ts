// Collects the warnings that the SDK emits during a test.

import { onTestFinished, vi } from 'vitest'

/** Collects the messages, without printing them, until the test ends. */
export function collectWarnings(): string[] {
  const messages: string[] = []
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(message => {
    messages.push(String(message))
  })
  onTestFinished(() => spy.mockRestore())
  return messages
}
