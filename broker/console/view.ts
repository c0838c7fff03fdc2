// The context shared by all views: the client, the statistics, and a signal that stops background work.

import type { Client } from '../../client/index.ts'
import type { PreviewSource } from '../../wire/text/previews/preview.ts'
import { type Child, fill, h, notice, refill } from './dom.ts'
import type { ClusterOperation, Stats } from './stats.ts'

export interface Session {
  readonly client: Client
  /** The client's connection, for requests that the SDK has no method for. */
  readonly connection: PreviewSource
}

export interface ViewContext extends Session {
  readonly stats: Stats
  /** The view's container. */
  readonly main: HTMLElement
  /** Aborts when the user leaves the view. */
  readonly signal: AbortSignal
}

/** `path` holds the decoded segments of the URL after the name of the view. */
export type View = (context: ViewContext, path: readonly string[]) => void

/** The longest pause between polls. It also applies after a denial, since the broker logs and counts each one. */
const pollIntervalMsMax = 30_000
/** A poll takes at most this share of the time, so that long listings do not saturate a slow link or the broker. */
const pollDutyMax = 0.25
const refreshes = new EventTarget()

/** Makes all views poll now. */
export function refresh(): void {
  refreshes.dispatchEvent(new Event('refresh'))
}

/** Repeats `work` while the view is shown, and displays errors. */
export function repeat(
  { signal }: ViewContext,
  intervalMs: number,
  errors: HTMLElement,
  work: () => Promise<void>,
): void {
  let isDue = false
  let wake = (): void => {}
  const onRefresh = (): void => {
    isDue = true
    wake()
  }
  refreshes.addEventListener('refresh', onRefresh, { signal })
  const run = async (): Promise<void> => {
    while (!signal.aborted) {
      const startMs = performance.now()
      let pauseMs = intervalMs
      isDue = false
      try {
        await work()
        fill(errors)
        pauseMs = Math.max(intervalMs, (performance.now() - startMs) * (1 / pollDutyMax - 1))
      } catch (error) {
        showError(errors, error)
        if (isDenial(error)) pauseMs = pollIntervalMsMax
      }
      if (isDue) continue
      await new Promise<void>(resolve => {
        wake = resolve
        setTimeout(resolve, Math.min(pauseMs, pollIntervalMsMax))
      })
    }
  }
  void run()
}

/** Polls `load` and renders its result, unless the user has left. @returns the element that shows it, or the error */
export function polled<T>(
  context: ViewContext,
  load: () => Promise<T>,
  render: (loaded: T) => void,
  ...content: readonly Child[]
): HTMLElement {
  const errors = h('div', {}, h('p', { class: 'dim' }, 'Loading…'))
  const body = h('div', { hidden: true }, ...content)
  repeat(context, 2000, errors, async () => {
    const loaded = await load()
    if (context.signal.aborted) return
    render(loaded)
    body.hidden = false
  })
  return h('div', {}, errors, body)
}

/** Explains that the user may not see `what`. Undefined for a user with the permission on the cluster. */
export function clusterDenial(
  { stats }: ViewContext,
  what: string,
  needs: ClusterOperation = 'describe',
): HTMLElement | undefined {
  if (stats.may(needs)) return undefined
  const principal = stats.health?.caller?.principal
  return notice(`To see ${what}, ${principal} needs the ${needs} permission on the cluster.`)
}

export const isDenial = (error: unknown): boolean =>
  (error as { code?: unknown }).code === 'AUTHORIZATION_FAILED'

export function showError(element: HTMLElement, error: unknown): void {
  const { code, message, hint } = error as { code?: string; message: string; hint?: string }
  const text = code === undefined ? message : `${code}: ${message}`
  // A repeated error must not be announced again by screen readers.
  refill(
    element,
    h('p', { class: isDenial(error) ? 'warn' : 'bad', role: 'alert' }, text),
    hint !== undefined && h('p', { class: 'dim' }, hint),
  )
}
