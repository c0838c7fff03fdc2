// A stand-in for a language model. To use a real one, replace this function and pass `signal` to its request.

import { setTimeout as sleep } from 'node:timers/promises'

/**
 * Yields the reply in chunks.
 * @param {string} prompt
 * @param {AbortSignal} signal aborts when the user presses Stop
 */
export async function* generateReply(prompt, signal) {
  const reply =
    `You asked: "${prompt}" I am only a stand-in for a model, so I always say the same thing. Each of these words ` +
    'is appended to a stream, and your browser reads it directly from the broker. Reload the page now, and the ' +
    'reply continues without losing or repeating a word. Or press Stop, and the backend stops generating it.'
  for (const word of reply.split(/(?<= )/)) {
    await sleep(150, undefined, { signal })
    yield word
  }
}
