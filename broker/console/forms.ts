// Forms that change something. A form keeps its input if the request fails.

import { type Child, field, h, modal } from './dom.ts'
import type { ClusterOperation } from './stats.ts'
import { detectRepeats, type Message, submitOnce } from './submission.ts'
import { type Session, showError, type ViewContext } from './view.ts'

export interface Action {
  /** Label of the submit button. */
  readonly submit: string
  readonly body: readonly Child[]
  /** For an irreversible action: the name that the user must type first. */
  readonly typed?: string
  /** Finds out what the change applies to, and shows that in the body. The form cannot be submitted before. */
  readonly prepare?: () => Promise<void>
  /** Makes the change, and returns a message for the user. It must read its inputs before it waits. */
  readonly run: () => Promise<Message>
  /** The view to show after success, if the change removes the current one's subject. */
  readonly leavesTo?: string
}

export interface DialogAction extends Action {
  readonly title: string
  /** Keeps the dialog open after success, so that the action can be repeated. */
  readonly staysOpen?: boolean
}

export interface ButtonOptions {
  /** What the button acts on, if the page has one button for each row. */
  readonly subject?: string
  /** The permission on the cluster that the action needs. */
  readonly needs?: ClusterOperation
  /** True if the action writes nothing to the log, so that a read-only broker accepts it. */
  readonly isLocal?: boolean
  readonly isMain?: boolean
}

/** A form that shows its outcome. In a dialog, `close` is called on Cancel, and on success unless it `staysOpen`. */
export function actionForm(
  session: Session,
  {
    submit,
    body,
    typed,
    prepare,
    run,
    leavesTo,
    staysOpen,
  }: Action & Pick<DialogAction, 'staysOpen'>,
  close?: () => void,
): HTMLFormElement {
  const outcome = h('div', { class: 'outcome', 'aria-live': 'polite' })
  const button = h('button', { class: typed === undefined ? 'main' : 'main danger' }, submit)
  let isPrepared = prepare === undefined
  const update = (): void => {
    // An input cannot hold line breaks, but a group's name can.
    button.disabled = !isPrepared || name.value !== (typed?.replace(/[\r\n]/g, '') ?? '')
  }
  const name = input('typed', { oninput: update })
  update()
  prepare?.().then(
    () => {
      isPrepared = true
      update()
    },
    (error: unknown) => showError(outcome, error),
  )
  const openedAt = location.hash
  const onSuccess = (): void => {
    if (staysOpen !== true) close?.()
    if (leavesTo === undefined || location.hash !== openedAt) return
    // A new view removes the message, so it is shown first. Assigning the hash would show it later.
    history.pushState(null, '', leavesTo)
    dispatchEvent(new HashChangeEvent('hashchange'))
  }
  const isRepeat = detectRepeats()
  const onsubmit = (event: Event): void => {
    event.preventDefault()
    // Other forms are gone after a success, or their change takes effect only once.
    if (staysOpen === true && isRepeat(event, JSON.stringify([...new FormData(element)]))) return
    void submitOnce(session, { element, outcome, run, onSuccess })
  }
  const cancel = h(
    'button',
    { type: 'button', onclick: () => close?.() },
    staysOpen === true ? 'Close' : 'Cancel',
  )
  const element = h(
    'form',
    { onsubmit },
    ...body,
    typed !== undefined && field(`Type ${typed} to confirm`, name, true),
    ...(close === undefined
      ? [button, outcome]
      : [outcome, h('div', { class: 'buttons' }, cancel, button)]),
  )
  return element
}

/** A button that opens the action's dialog. */
export function actionButton(
  context: ViewContext,
  label: string,
  describe: () => DialogAction,
  options: ButtonOptions = {},
): HTMLElement {
  const open = (): Promise<void> => {
    const action = describe()
    return modal(action.title, undefined, end => [
      actionForm(context, action, () => end(undefined)),
    ])
  }
  return writeButton(context, label, open, options)
}

/** A button that is disabled, with the reason, if the broker would reject the change. Without `open`, it submits. */
export function writeButton(
  { stats }: ViewContext,
  label: string,
  open: (() => Promise<void>) | undefined,
  { subject, needs, isLocal = false, isMain = false }: ButtonOptions = {},
): HTMLButtonElement {
  const reason =
    (!isLocal && stats.health?.readOnly === true && 'This broker is read-only.') ||
    (needs !== undefined &&
      !stats.may(needs) &&
      `This needs the ${needs} permission on the cluster.`)
  const attributes = {
    type: open === undefined ? 'submit' : 'button',
    class: isMain && 'main',
    'aria-label': subject !== undefined && `${label} ${subject}`,
    disabled: reason !== false,
    title: reason,
    onclick: () => void open?.(),
  }
  return h('button', attributes, `${label}…`)
}

export function input(name: string, attributes: Parameters<typeof h>[1] = {}): HTMLInputElement {
  return h('input', { name, autocomplete: 'off', spellcheck: 'false', ...attributes })
}

/** `options` maps values to labels, or lists values that are their own labels. */
export function select(
  name: string,
  options: readonly string[] | Readonly<Record<string, string>>,
): HTMLSelectElement {
  const entries = Object.entries(options).map(([value, label]) =>
    h('option', { value: Array.isArray(options) ? label : value }, label),
  )
  return h('select', { name }, ...entries)
}

export function checkbox(label: string, control: HTMLInputElement): HTMLElement {
  control.type = 'checkbox'
  return h('label', { class: 'check' }, control, label)
}
