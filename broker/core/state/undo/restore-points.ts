// The length of the history window, and the restore points that cover it (docs/internals/design/history.md). Runs
// inside apply.

import { packFrame } from '../../../../wire/frames/frame.ts'
import { withoutUndefined } from '../../../../wire/without-undefined.ts'
import { restorePointKey, restorePointRange, windowKey } from '../store/keys.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import { unpackTrusted } from '../trusted-frame.ts'
import type {
  PositionRange,
  RestorePoint,
  RevivedRange,
  UndoCommand,
  WindowChange,
} from './commands.ts'

export interface DatedPoint extends RestorePoint {
  /** The time of the entry that added it, which is not before that of its state. */
  readonly time: number
  /** That entry's position. */
  readonly addedAt: number
}

export interface WindowSettings extends Pick<WindowChange, 'isCapped' | 'expectedFrom'> {
  readonly windowMs: number
  readonly mirrorWindowMs: number
  /** Whether an operator has set `windowMs`. */
  readonly isSet: boolean
  /** The position at which an operator last set either window. */
  readonly setAt?: number
  /** No history needs the log below this position. */
  readonly cutAt: number
}

export const restorePointsMax = 1024

export class RestorePoints {
  settings: WindowSettings = { windowMs: 0, mirrorWindowMs: 0, isSet: false, cutAt: 0 }
  /** Oldest first. The array is replaced when it changes. */
  all: readonly DatedPoint[] = []
  private readonly changes: StoreOp[] = []

  load(store: StateStore): void {
    const row = store.get(windowKey)
    if (row !== undefined) this.settings = unpackTrusted(row) as unknown as WindowSettings
    this.all = store
      .range(restorePointRange)
      .map(([, value]) => unpackTrusted(value) as unknown as DatedPoint)
  }

  setWindow(command: UndoCommand & { readonly type: 'setWindow' }, position: number): void {
    const { isCapped, expectedFrom: _, ...settings } = this.settings
    if (command.isDefault === true && settings.isSet) return
    const { windowMs = settings.windowMs, mirrorWindowMs = settings.mirrorWindowMs } = command
    const isSet = settings.isSet || (command.windowMs !== undefined && command.isDefault !== true)
    const setAt = command.isDefault !== true && { setAt: position }
    const added = withoutUndefined({
      isCapped: command.windowMs === undefined ? isCapped : command.isCapped,
      expectedFrom: command.expectedFrom,
    })
    this.store({ ...settings, windowMs, mirrorWindowMs, isSet, ...setAt, ...added })
    if (windowMs + mirrorWindowMs === 0) this.drop(() => true)
  }

  /** Has no effect if the window was turned off or cut meanwhile, or another broker has added a later point. */
  add(point: DatedPoint, expiredBelow: number): void {
    const { windowMs, mirrorWindowMs, cutAt } = this.settings
    const isLatest = point.position > (this.all.at(-1)?.position ?? -1)
    if (windowMs + mirrorWindowMs === 0 || point.floor < cutAt || !isLatest) return
    this.drop(({ position }) => position < expiredBelow)
    this.all = [...this.all, point]
    this.put(point)
    if (this.all.length <= restorePointsMax) return
    const densest = findDensest(this.all)
    this.drop(each => each === densest)
  }

  /** The moments after each point may now refer to the revived batches, so the points need their part of the log. */
  extendTo({ floor, unused }: RevivedRange): void {
    const older = this.all.findLast(point => point.floor <= floor)?.measures
    this.all = this.all.map(point => {
      if (point.floor <= floor && point.unused.every(([, to]) => to <= floor)) return point
      const below = point.unused.flatMap(([from, to]): PositionRange[] =>
        from < floor ? [[from, Math.min(to, floor)]] : [],
      )
      const { measures } = point
      const lowered = point.floor > floor && {
        floor,
        ...(measures && {
          measures: {
            ...measures,
            floorBytes: older?.floorBytes ?? 0,
            floorCreatedAt: older?.floorCreatedAt ?? 0,
          },
        }),
      }
      return this.put({ ...point, ...lowered, unused: [...below, ...unused] })
    })
  }

  cut(before: number): void {
    this.store({ ...this.settings, cutAt: Math.max(this.settings.cutAt, before) })
    this.drop(({ floor }) => floor < before)
  }

  takeChanges(ops: StoreOp[]): void {
    for (const op of this.changes.splice(0)) ops.push(op)
  }

  private put(point: DatedPoint): DatedPoint {
    const value = packFrame({ ...point })
    this.changes.push({ type: 'put', key: restorePointKey(point.position), value })
    return point
  }

  private store(settings: WindowSettings): void {
    this.settings = settings
    this.changes.push({ type: 'put', key: windowKey, value: packFrame({ ...settings }) })
  }

  private drop(isDropped: (point: DatedPoint) => boolean): void {
    for (const { position } of this.all.filter(isDropped))
      this.changes.push({ type: 'delete', key: restorePointKey(position) })
    this.all = this.all.filter(point => !isDropped(point))
  }
}

/** The inner point whose neighbors are closest for its age. Dropping it lengthens the fewest replays. */
function findDensest(points: readonly DatedPoint[]): DatedPoint | undefined {
  const end = points.at(-1)?.position ?? 0
  let [densest, lowest]: [DatedPoint | undefined, number] = [undefined, Infinity]
  for (let i = 1; i < points.length - 1; i++) {
    const [before, point, after] = points.slice(i - 1, i + 2) as [
      DatedPoint,
      DatedPoint,
      DatedPoint,
    ]
    const gap = (after.position - before.position) / (end - point.position)
    if (gap < lowest) [densest, lowest] = [point, gap]
  }
  return densest
}
