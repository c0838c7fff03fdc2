// DOM helpers. They never set HTML or inline styles, because the content security policy forbids both.

export type Child = Node | string | number | undefined | false
type Attributes = Readonly<Record<string, string | number | boolean | ((event: Event) => void)>>

/** The attributes of elements that have listeners, so that {@link refill} can update them. */
const listeners = new WeakMap<Node, Attributes>()

/** Creates an element. `on…` attributes add listeners; `true` sets a boolean attribute and `false` omits it. */
export function h<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: readonly Child[]
): HTMLElementTagNameMap[K] {
  const element = document.createElement(tag)
  for (const [name, value] of Object.entries(attributes))
    if (typeof value === 'function') {
      listeners.set(element, attributes)
      element.addEventListener(name.slice(2), event => {
        const listener = listeners.get(element)?.[name]
        if (typeof listener === 'function') listener(event)
      })
    } else if (value !== false) element.setAttribute(name, value === true ? '' : String(value))
  fill(element, ...children)
  return element
}

/** Control and format characters, except for white space, and the joiners and marks that scripts and dates need. */
const controls = /(?![\n\r\t\u061c\u200c-\u200f])[\p{Cc}\p{Cf}]/gu

export const escapeCharacter = (character: string): string =>
  `\\u${(character.codePointAt(0) ?? 0).toString(16).padStart(4, '0')}`

/** Keeps a name from reversing the text around it, or from looking like another name. */
export const escapeControls = (text: string): string => text.replace(controls, escapeCharacter)

/** Replaces the element's children. Control characters in strings become escapes. */
export function fill(element: Element, ...children: readonly Child[]): void {
  const nodes = children.filter(child => child !== undefined && child !== false)
  element.replaceChildren(
    ...nodes.map(node => (node instanceof Node ? node : escapeControls(String(node)))),
  )
}

/**
 * Like `fill`, for frequent updates. It keeps each existing node that has the same tag and attributes as a new one, and
 * with it the focus, the selection and the scroll position. Listeners must be given as `on…` attributes.
 */
export function refill(element: Element, ...children: readonly Child[]): void {
  const next = document.createElement('div')
  fill(next, ...children)
  patch(element, next)
}

function patch(current: Node, next: Node): void {
  if (current.nodeValue !== next.nodeValue) current.nodeValue = next.nodeValue
  const attributes = listeners.get(next)
  if (attributes !== undefined) listeners.set(current, attributes)
  const unused = new Map<string, ChildNode[]>()
  for (const node of current.childNodes) {
    const key = identityOf(node)
    const same = unused.get(key) ?? []
    same.push(node)
    unused.set(key, same)
  }
  const children = [...next.childNodes].map(node => {
    const kept = unused.get(identityOf(node))?.shift()
    if (kept !== undefined) patch(kept, node)
    return kept ?? node
  })
  for (const node of [...unused.values()].flat()) node.remove()
  // Moving a node removes its focus, so the others are arranged around the focused one.
  let position = current.firstChild
  for (const node of children)
    if (node === position || node.contains(document.activeElement)) position = node.nextSibling
    else current.insertBefore(node, position)
}

function identityOf(node: Node): string {
  const attributes = node instanceof Element ? [...node.attributes] : []
  return JSON.stringify([node.nodeName, ...attributes.map(({ name, value }) => [name, value])])
}

/** A page's title, with buttons on the right. */
export function heading(title: readonly Child[], ...actions: readonly Child[]): HTMLElement {
  return h('div', { class: 'heading' }, h('h1', {}, ...title), ...actions)
}

export function badge(text: string, tone: 'good' | 'warn' | 'bad' | 'dim' = 'dim'): HTMLElement {
  return h('span', { class: `badge ${tone}` }, text)
}

export const notice = (...text: readonly Child[]): HTMLElement =>
  h('p', { class: 'notice' }, ...text)

export const note = (...text: readonly Child[]): HTMLElement =>
  h('p', { class: 'dim note' }, ...text)

export function card(title: string, ...children: readonly Child[]): HTMLElement {
  return h('section', { class: 'card' }, h('h2', {}, title), ...children)
}

/** A card without a title. */
export const panel = (...children: readonly Child[]): HTMLElement =>
  h('section', { class: 'card' }, ...children)

export function field(text: string, control: HTMLElement, isWide = false): HTMLLabelElement {
  return h('label', isWide ? { class: 'wide' } : {}, text, control)
}

/** A form that calls `work` on submit. */
export function form(
  work: (event: Event) => Promise<void>,
  ...children: readonly Child[]
): HTMLFormElement {
  const onsubmit = (event: Event): void => {
    event.preventDefault()
    void work(event)
  }
  return h('form', { onsubmit }, ...children)
}

export type Tile = readonly [name: string, value: string, color?: 'good' | 'warn' | 'bad']

export function tiles(rows: readonly Tile[]): HTMLElement {
  return h(
    'dl',
    { class: 'tiles' },
    ...rows.map(([name, value, color]) =>
      h(
        'div',
        { class: 'tile' },
        h('dt', {}, name),
        h('dd', { class: color ?? sizeOf(value) }, value),
      ),
    ),
  )
}

/** The classes with which a value such as `striped:4:file` fits on one line of its tile. */
function sizeOf({ length }: string): string {
  if (length > 14) return 'small long'
  return length > 10 ? 'small' : ''
}

/**
 * Opens a modal dialog, which stays open until its content calls `end`.
 * @returns the value passed to `end`, or `cancelled`
 */
export function modal<T>(
  title: string,
  cancelled: T,
  render: (end: (result: T) => void) => readonly Child[],
): Promise<T> {
  return new Promise(resolve => {
    const leave = (): void => end(cancelled)
    const end = (result: T): void => {
      removeEventListener('hashchange', leave)
      // Closing restores the previous focus.
      dialog.close()
      dialog.remove()
      resolve(result)
    }
    const dialog = h('dialog', { 'aria-label': title, oncancel: leave })
    fill(dialog, h('h2', {}, title), ...render(end))
    document.body.append(dialog)
    dialog.showModal()
    // Close the dialog if the user navigates away.
    addEventListener('hashchange', leave)
  })
}

export interface ConfirmOptions {
  readonly title: string
  /** Label of the confirm button. */
  readonly action: string
}

/** Asks for confirmation. @returns true if the user confirmed */
export function confirm(
  { title, action }: ConfirmOptions,
  ...body: readonly Child[]
): Promise<boolean> {
  return modal(title, false, end => [
    ...body,
    buttons(
      () => end(false),
      h('button', { type: 'button', class: 'main', onclick: () => end(true) }, action),
    ),
  ])
}

/** A dialog's button row: Cancel, then `others`. */
export function buttons(onCancel: () => void, ...others: readonly Child[]): HTMLElement {
  const cancel = h('button', { type: 'button', onclick: onCancel }, 'Cancel')
  return h('div', { class: 'buttons' }, cancel, ...others)
}

/** Saves a file through the browser's downloads. */
export function download(name: string, file: Blob): void {
  const href = URL.createObjectURL(file)
  h('a', { href, download: name }).click()
  // The browser reads the blob after the click.
  setTimeout(() => URL.revokeObjectURL(href), 60_000)
}
