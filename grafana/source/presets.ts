// The panel styles that all dashboards share. Each function returns a builder of Grafana's Foundation SDK, which the
// caller can adjust further.

import * as common from '@grafana/grafana-foundation-sdk/common'
import {
  MappingType,
  RowBuilder,
  SpecialValueMatch,
  ThresholdsConfigBuilder,
  ThresholdsMode,
} from '@grafana/grafana-foundation-sdk/dashboard'
import { DataqueryBuilder, PromQueryFormat } from '@grafana/grafana-foundation-sdk/prometheus'
import { PanelBuilder as StatBuilder } from '@grafana/grafana-foundation-sdk/stat'
import { PanelBuilder as TableBuilder } from '@grafana/grafana-foundation-sdk/table'
import { PanelBuilder as GraphBuilder } from '@grafana/grafana-foundation-sdk/timeseries'

/** Grafana's unit ids. `locale` shows a count in full, where `short` rounds it. */
export type Unit =
  | 'short'
  | 'locale'
  | 's'
  | 'bytes'
  | 'Bps'
  | 'ops'
  | 'recps'
  | 'reqps'
  | 'percentunit'
  | 'bool_yes_no'
  | 'dateTimeAsIso'
  | 'suffix:×'

/** PromQL expressions by legend, which may contain `{{label}}`. */
export type Series = Readonly<Record<string, string>>

export interface Column {
  readonly header: string
  readonly unit: Unit
  readonly expr: string
  /** By default, the columns share the remaining width. */
  readonly widthPx?: number
}

export const datasource: common.DataSourceRef = { type: 'prometheus', uid: '${datasource}' }

/** The lowest upper bound of a graph's axis. Grafana would otherwise scale a flat 0 up to 100, which is 10000%. */
const axisMaxFloors: Partial<Record<Unit, number>> = { s: 0.001, bytes: 1024, Bps: 1000 }

/** A row whose panels are hidden, and not queried, until it is opened. */
export function collapsedRow(title: string): RowBuilder {
  return new RowBuilder(title).collapsed(true)
}

export function graph(
  title: string,
  description: string,
  unit: Unit,
  series: Series,
): GraphBuilder {
  // An axis of counts would otherwise have ticks such as 0.2.
  const panel = unit === 'locale' ? new GraphBuilder().decimals(0) : new GraphBuilder()
  return panel
    .title(title)
    .description(description)
    .datasource(datasource)
    .targets(queries(series))
    .unit(unit)
    .min(0)
    .axisSoftMax(axisMaxFloors[unit] ?? 1)
    .span(8)
    .height(8)
    .fillOpacity(8)
    .showPoints(common.VisibilityMode.Never)
    .legend(new common.VizLegendOptionsBuilder().showLegend(true))
    .tooltip(
      new common.VizTooltipOptionsBuilder()
        .mode(common.TooltipDisplayMode.Multi)
        .sort(common.SortOrder.Descending),
    )
}

/** A graph whose series add up to a total. */
export function stackedGraph(...args: Parameters<typeof graph>): GraphBuilder {
  const stacking = new common.StackingConfigBuilder().mode(common.StackingMode.Normal)
  return graph(...args)
    .stacking(stacking)
    .fillOpacity(30)
}

/** Bars for events that are usually absent. Series that are 0 stay out of the legend. */
export function eventGraph(
  title: string,
  description: string,
  unit: Unit,
  series: Series,
): GraphBuilder {
  const nonzero = Object.entries(series).map(([legend, expr]) => [legend, `${expr} > 0`] as const)
  return stackedGraph(title, description, unit, Object.fromEntries(nonzero))
    .drawStyle(common.GraphDrawStyle.Bars)
    .fillOpacity(80)
    .noValue('None reported')
}

/** Usage as a fraction of its limit, with a dashed line at `redAt`. */
export function usageGraph(
  title: string,
  description: string,
  redAt: number,
  series: Series,
): GraphBuilder {
  const dashed = common.GraphThresholdsStyleMode.Dashed
  return graph(title, description, 'percentunit', series)
    .thresholds(redFrom(redAt))
    .thresholdsStyle(new common.GraphThresholdsStyleConfigBuilder().mode(dashed))
}

/** Current values that are neither good nor bad. */
export function stat(
  title: string,
  description: string,
  unit: Unit,
  values: string | Series,
): StatBuilder {
  const series = typeof values === 'string' ? { [title]: values } : values
  return new StatBuilder()
    .title(title)
    .description(description)
    .datasource(datasource)
    .targets(queries(series).map(each => each.instant()))
    .unit(unit)
    .span(4)
    .height(3)
    .reduceOptions(new common.ReduceDataOptionsBuilder().calcs(['lastNotNull']))
    .graphMode(common.BigValueGraphMode.None)
    .colorMode(common.BigValueColorMode.None)
    .noValue('Unknown')
}

/** A green or red value. Without data it is red, where Grafana would use the lowest threshold's color. */
export function healthStat(
  title: string,
  description: string,
  unit: Unit,
  expr: string,
  thresholds: ThresholdsConfigBuilder,
): StatBuilder {
  const unknown = { match: SpecialValueMatch.NullAndNan, result: { text: 'Unknown', color: 'red' } }
  return stat(title, description, unit, expr)
    .colorMode(common.BigValueColorMode.Background)
    .thresholds(thresholds)
    .mappings([{ type: MappingType.SpecialValue, options: unknown }])
}

/** One row per combination of labels. `labels` maps each label that the queries return to its header. */
export function table(
  title: string,
  description: string,
  labels: Readonly<Record<string, string>>,
  columns: readonly Column[],
): TableBuilder {
  // Table queries ignore legends: Grafana names their fields like this.
  const fieldOf = (i: number): string => (columns.length === 1 ? 'Value' : `Value #${refId(i)}`)
  const fields = [...Object.keys(labels), ...columns.map((_, i) => fieldOf(i))]
  const indexByName = Object.fromEntries(fields.map((field, i) => [field, i]))
  const panel = new TableBuilder()
    .title(title)
    .description(description)
    .datasource(datasource)
    .targets(columns.map(({ expr }, i) => query(expr, i).instant().format(PromQueryFormat.Table)))
    .span(24)
    .height(8)
    .withTransformation({ id: 'merge', options: {} })
    .withTransformation({ id: 'organize', options: { excludeByName: { Time: true }, indexByName } })
  for (const [label, header] of Object.entries(labels))
    panel.overrideByName(label, [{ id: 'displayName', value: header }])
  for (const [i, { header, unit, widthPx }] of columns.entries())
    panel.overrideByName(fieldOf(i), [
      { id: 'displayName', value: header },
      { id: 'unit', value: unit },
      ...(widthPx === undefined ? [] : [{ id: 'custom.width', value: widthPx }]),
    ])
  return panel
}

/** A table's initial order. Prometheus returns the rows in any order. */
export function ascending(...headers: readonly string[]): common.TableSortByFieldStateBuilder[] {
  return headers.map(header =>
    new common.TableSortByFieldStateBuilder().displayName(header).desc(false),
  )
}

export function queries(series: Series): DataqueryBuilder[] {
  return Object.entries(series).map(([legend, expr], i) => query(expr, i).legendFormat(legend))
}

function query(expr: string, index: number): DataqueryBuilder {
  return new DataqueryBuilder().refId(refId(index)).expr(expr).range()
}

export function redFrom(value: number): ThresholdsConfigBuilder {
  return thresholds('green', value, 'red')
}

export function redBelow(value: number): ThresholdsConfigBuilder {
  return thresholds('red', value, 'green')
}

function thresholds(below: string, value: number, from: string): ThresholdsConfigBuilder {
  return new ThresholdsConfigBuilder().mode(ThresholdsMode.Absolute).steps([
    { color: below, value: null },
    { color: from, value },
  ])
}

function refId(index: number): string {
  return String.fromCharCode(65 + index)
}
