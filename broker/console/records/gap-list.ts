// Lists the offsets that a search or an export could not read.

import type { SearchGap } from '../../../client/index.ts'
import { fill, h } from '../dom.ts'
import { count } from '../format.ts'
import { describeGap } from './content.ts'

const listedMax = 5

export class GapList {
  readonly element = h('ul', { class: 'record-gaps warn', 'aria-label': 'Gaps', hidden: true })
  private listed: SearchGap[] = []
  private others = 0

  add(gaps: readonly SearchGap[]): void {
    if (gaps.length === 0) return
    for (const gap of gaps)
      if (this.listed.length < listedMax) this.listed.push(gap)
      else this.others++
    const items = this.listed.map(gap => h('li', {}, describeGap(gap)))
    fill(this.element, ...items, this.others > 0 && h('li', {}, `and ${count(this.others)} more`))
    this.element.hidden = false
  }

  clear(): void {
    this.listed = []
    this.others = 0
    this.element.hidden = true
  }
}
