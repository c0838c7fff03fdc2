// The form that switches the log. The broker checks the spec first, so that the confirmation can state its durability.

import type { Admin, LogSegment } from '../../../client/index.ts'
import {
  adviseStriping,
  largeClusterNodes,
  largeClusterSpec,
} from '../../../wire/text/striping-advice.ts'
import { confirm, field, fill, form, h, refill } from '../dom.ts'
import { count, milliseconds } from '../format.ts'
import { writeButton } from '../forms.ts'
import { showError, type ViewContext } from '../view.ts'
import { adviceLines, fetchAdvice } from './switch-advice.ts'

const standaloneSpecs = ['file', 'striped:auto:file', 'file,sync=1000ms', 'memory']
const hint =
  'striped:auto uses one stripe per log directory, or per log server. ' +
  'sync= and memory trade durability for speed.'

export function switchForm(context: ViewContext): HTMLElement {
  const { client, stats, signal } = context
  const admin = client.admin()
  const spec = h('input', { name: 'spec', required: true, autocomplete: 'off', size: 32 })
  const presets = h('div', { class: 'controls', role: 'group', 'aria-label': 'Loglet specs' })
  const button = writeButton(context, 'Switch', undefined, { needs: 'alter', isMain: true })
  const outcome = h('div', { 'aria-live': 'polite' })
  const preset = (value: string): HTMLElement => {
    const onclick = (): void => {
      spec.value = value
      button.focus()
    }
    return h('button', { type: 'button', onclick }, value)
  }
  const advice = h('div')
  const measuredAdvice = h('div')
  let isFetching = false
  const showAdvice = async (): Promise<void> => {
    isFetching = true
    try {
      const found = await fetchAdvice(admin, stats)
      refill(measuredAdvice, ...(found ? adviceLines(found, preset) : []))
      // The rule for large clusters does not know the load, and could contradict it.
      advice.hidden = found !== undefined
    } catch (error) {
      showError(measuredAdvice, error)
    } finally {
      isFetching = false
    }
  }
  stats.watch(() => {
    if (!isFetching && stats.error === undefined) void showAdvice()
  }, signal)
  let shownIndex: number | undefined
  // The user may gain the permission to describe the cluster, or the broker may return, while the view is open.
  stats.watch(() => {
    const open = stats.log?.segments.at(-1)
    if (open === undefined || open.index === shownIndex) return
    admin.describeCluster().then(
      ({ nodes }) => {
        shownIndex = open.index
        refill(presets, ...specsFor(nodes.length).map(preset))
        const found = adviseStriping(open.spec, nodes)
        fill(
          advice,
          found && h('p', {}, `On ${open.spec}, ${found.reason}. Switch to `, preset(found.spec)),
        )
      },
      (error: unknown) => showError(outcome, error),
    )
  }, signal)
  const submit = async (): Promise<void> => {
    const open = stats.log?.segments.at(-1)
    const to = spec.value.trim()
    if (open === undefined || to === '') return
    fill(outcome)
    try {
      if (!(await confirmSwitch(admin, open, to))) return
      button.disabled = true
      const { sealed, opened, pauseMs } = await admin.switchLog(to, { expectedIndex: open.index })
      fill(
        outcome,
        h(
          'p',
          { class: 'good' },
          `Sealed segment ${sealed.index} at ${count(sealed.end)} and switched to ${opened.spec}. ` +
            `Longest pause: ${milliseconds(pauseMs)}.`,
        ),
        opened.promise !== undefined && h('p', {}, `From now on ${opened.promise}.`),
      )
    } catch (error) {
      showError(outcome, error)
    } finally {
      button.disabled = false
    }
  }
  const controls = form(submit, field('Switch to', spec), button, presets)
  return h(
    'div',
    {},
    controls,
    h('p', { class: 'dim note' }, hint),
    advice,
    measuredAdvice,
    outcome,
  )
}

function specsFor(nodes: number): readonly string[] {
  if (nodes === 0) return standaloneSpecs
  const striped = nodes < largeClusterNodes ? 'striped:auto:native' : largeClusterSpec
  return ['native', striped, 'native,sync=1000ms']
}

/** @throws INVALID_SPEC, AUTHORIZATION_FAILED */
async function confirmSwitch(admin: Admin, open: LogSegment, to: string): Promise<boolean> {
  const check = await admin.checkSwitch(to)
  const warnings = check.weaker.map(reason => `Weaker durability: ${reason}.`)
  return confirm(
    { title: 'Switch the log?', action: `Switch to ${to}` },
    h(
      'p',
      {},
      `Segment ${open.index} (${open.spec}) will be sealed, and new records will go to `,
      h('code', {}, to),
      '. Clients see only a short pause.',
    ),
    h('p', {}, `After the switch, ${check.promise}.`),
    ...warnings.map(warning => h('p', { class: 'bad' }, warning)),
  )
}
