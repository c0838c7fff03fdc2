// The context shared by all views: the client, the statistics, and a signal that stops background work.

import type { Client } from '../../client/index.ts'
import { fill, h, refill } from './dom.ts'
import type { Stats } from './stats.ts'

export interface ViewContext {
  readonly client: Client
  readonly stats: Stats
  /** The view's container. */
  readonly main: HTMLElement
  /** Aborts when the user leaves the view. */
  readonly signal: AbortSignal
}

/** `rest` is the decoded part of the URL after the name of the view. */
export type View = (context: ViewContext, rest: string) => void

/** Repeats `work` while the view is shown, and displays errors. */
export function repeat(
  { signal }: ViewContext,
  intervalMs: number,
  errors: HTMLElement,
  work: () => Promise<void>,
): void {
  const run = async (): Promise<void> => {
    while (!signal.aborted) {
      try {
        await work()
        if (!signal.aborted) fill(errors)
      } catch (error) {
        if (!signal.aborted) showError(errors, error)
      }
      await new Promise(resolve => setTimeout(resolve, intervalMs))
    }
  }
  void run()
}

export function showError(element: HTMLElement, error: unknown): void {
  const { code, message, hint } = error as { code?: string; message: string; hint?: string }
  // A repeated error must not be announced again by screen readers.
  refill(
    element,
    h('p', { class: 'bad', role: 'alert' }, code === undefined ? message : `${code}: ${message}`),
    hint !== undefined && h('p', { class: 'dim' }, hint),
  )
}

/** Runs a user action and shows the message that it returns, or its error, in `outcome`. */
export async function showOutcome(
  outcome: HTMLElement,
  work: () => Promise<string>,
): Promise<void> {
  try {
    fill(outcome, h('p', { class: 'good' }, await work()))
  } catch (error) {
    showError(outcome, error)
  }
}
