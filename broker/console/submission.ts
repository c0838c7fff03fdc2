// Sends a change once, and only if the user still wants it when the broker can take it.
//
// The SDK holds a request until it is connected, and cannot withdraw one that it has sent. So a change first waits for
// the broker to answer a harmless request, and is dropped if its dialog was closed or edited meanwhile.

import { type Child, fill, h } from './dom.ts'
import { refresh, type Session, showError } from './view.ts'

/** The usual limit for the two clicks of a double click. */
const repeatMs = 500

/** Returns a test for a submission that repeats the previous one by accident, as a double click or a held key does. */
export function detectRepeats(): (event: Event, content: string) => boolean {
  let last = { content: '', time: -Infinity }
  return ({ timeStamp: time }, content) => {
    const isRepeat = content === last.content && time - last.time < repeatMs
    last = { content, time }
    return isRepeat
  }
}

/** Ignores the second click of a double click on a main button, which may be in a dialog that the first has opened. */
export function ignoreDoubleClicks(): void {
  const ignore = (event: Event): void => {
    event.preventDefault()
    event.stopPropagation()
  }
  const isMain = ({ target }: Event): boolean =>
    target instanceof Element && target.matches('button.main')
  addEventListener('click', event => event.detail > 1 && isMain(event) && ignore(event), true)
  const isSubmitKey = (event: KeyboardEvent): boolean =>
    event.key === 'Enter' &&
    (event.ctrlKey || event.metaKey || !(event.target instanceof HTMLTextAreaElement))
  addEventListener('keydown', event => event.repeat && isSubmitKey(event) && ignore(event), true)
}

/** A text, or its parts if it has a link. */
export type Message = string | readonly Child[]

export interface Submission {
  /** Has the inputs. It is marked as busy meanwhile. */
  readonly element: HTMLElement
  /** Shows the progress and the result, for as long as it is on the page. */
  readonly outcome: HTMLElement
  /** Makes the change, and returns a message for the user. It must read its inputs before it waits. */
  readonly run: () => Promise<Message>
  readonly onSuccess?: (() => void) | undefined
}

/** Does nothing while an earlier submission of the element is in progress. Never rejects. */
export async function submitOnce(
  { client }: Session,
  { element, outcome, run, onSuccess }: Submission,
): Promise<void> {
  if (element.ariaBusy === 'true') return
  element.ariaBusy = 'true'
  fill(outcome, h('p', { class: 'dim' }, 'Waiting for the broker…'))
  const dialog = element.closest('dialog')
  const edited = new AbortController()
  element.addEventListener('input', () => edited.abort(), { signal: edited.signal })
  const explainSent = (): void =>
    fill(
      toast(),
      h(
        'p',
        { class: 'warn' },
        'The request was already sent, and cannot be withdrawn. Waiting for its result…',
      ),
    )
  let isSent = false
  try {
    await client.admin().health({ signal: edited.signal })
    if (!element.isConnected) return
    isSent = true
    dialog?.addEventListener('close', explainSent)
    const message = await run().finally(() => dialog?.removeEventListener('close', explainSent))
    onSuccess?.()
    fill(outcome.isConnected ? outcome : toast(), h('p', { class: 'good' }, ...[message].flat()))
  } catch (error) {
    if (isSent) showError(outcome.isConnected ? outcome : toast(), error)
    else if (!edited.signal.aborted) showError(outcome, error)
    else fill(outcome, h('p', { class: 'warn' }, 'Nothing was sent, because you changed the form.'))
  } finally {
    edited.abort()
    element.ariaBusy = 'false'
    refresh()
  }
}

/** Shows a box for the outcome of an action whose form is gone, until the user dismisses it or leaves the view. */
export function toast(): HTMLElement {
  const area = document.getElementById('toast') ?? h('div')
  const content = h('div')
  fill(area, content, h('button', { type: 'button', onclick: () => fill(area) }, 'Dismiss'))
  return content
}
