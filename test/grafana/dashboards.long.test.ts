// Checks the generated dashboards and rules, without a broker.
//
// Areas: broker/metrics

import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { files } from '../../grafana/source/write.ts'
import { rootDirectory } from '../repo/sources.ts'
import { panelsOf, readDashboard } from './dashboard.ts'
import { hasPrometheus, rulesPath } from './prometheus.ts'
import { alertConditions, dashboardNames, metricsIn, panelQueries, ruleQueries } from './queries.ts'

const read = (path: string): string => readFileSync(join(rootDirectory, path), 'utf8')

describe('the dashboards and rules', () => {
  it('match their sources: `npm run grafana`', () => {
    for (const [path, content] of files()) {
      const there = read(`grafana/${path}`)
      if (path.endsWith('.json')) expect(JSON.parse(there), path).toEqual(JSON.parse(content))
      else expect(there, path).toBe(content)
    }
  })

  it('keep their links and annotations out of the controls menu', () => {
    for (const [path, content] of files())
      expect(content.includes('inControlsMenu'), path).toBe(false)
  })

  it('use every metric of docs/reference/metrics.md, and no others', () => {
    const asked = [...dashboardNames.flatMap(panelQueries), ...ruleQueries(), ...alertConditions]
    const used = new Set(asked.flatMap(({ expr }) => metricsIn(expr)))
    const documented = new Set(
      [...read('docs/reference/metrics.md').matchAll(/^- `(logloom_[a-z0-9_]+)`/gm)].map(
        match => match[1],
      ),
    )
    expect([...used].filter(name => !documented.has(name))).toEqual([])
    expect([...documented].filter(name => !used.has(name as string))).toEqual([])
  })

  it.each(dashboardNames)('%s: describes each panel and fits it into the grid', name => {
    for (const { title, description = '', gridPos } of panelsOf(readDashboard(name))) {
      expect(description.length, title).toBeGreaterThan(10)
      expect((gridPos?.x ?? 0) + (gridPos?.w ?? 0), title).toBeLessThanOrEqual(24)
    }
  })

  it.each(dashboardNames)('%s: has an axis up to at least 100% in each percentage graph', name => {
    const unbounded = panelsOf(readDashboard(name)).filter(({ type, fieldConfig }) => {
      const { unit, custom } = fieldConfig?.defaults ?? {}
      return type === 'timeseries' && unit === 'percentunit' && custom.axisSoftMax !== 1
    })
    expect(unbounded.map(({ title }) => title)).toEqual([])
  })

  it.each(dashboardNames)('%s: collapses what starts below the first screen', name => {
    // At 900 px, Grafana has room for about 20 grid rows of 38 px.
    const open = (readDashboard(name).panels ?? []).filter(({ type }) => type !== 'row')
    expect(open.filter(({ gridPos }) => (gridPos?.y ?? 0) > 20).map(({ title }) => title)).toEqual(
      [],
    )
  })

  it.each(dashboardNames)('%s: limits each selector to the chosen job', name => {
    const unlimited = /\b(logloom|process|nodejs)_\w+\b(?!\{job="\$job")/
    expect(panelQueries(name).filter(({ expr }) => unlimited.test(expr))).toEqual([])
  })

  it('keep the job in each aggregation and match of a rule', () => {
    const dropsJob =
      /\b(by|on) \((?!job\b)|\b(sum|min|max|avg|count|topk) ?\(|(without|ignoring) \([^)]*\bjob\b/
    const rules = [...ruleQueries(), ...alertConditions]
    expect(rules.filter(({ expr }) => dropsJob.test(expr))).toEqual([])
  })
})

describe.skipIf(!hasPrometheus)('the rules (needs promtool)', () => {
  it('are well formed', () => {
    const text = execFileSync('promtool', ['check', 'rules', rulesPath], { encoding: 'utf8' })
    expect(text).toContain('SUCCESS')
  })

  it('fire when they should: grafana/prometheus/rules.test.yml', () => {
    const path = join(rootDirectory, 'grafana/prometheus/rules.test.yml')
    const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', path], {
      encoding: 'utf8',
    })
    expect(`${stdout}${stderr}`).toContain('SUCCESS')
    expect(status).toBe(0)
    // Each alert has a test.
    const text = readFileSync(path, 'utf8')
    expect(alertConditions.filter(({ by }) => !text.includes(`alertname: ${by}\n`))).toEqual([])
  })

  it('each have a runbook section', () => {
    const page = read('docs/operate/alerts.md')
    for (const { by } of alertConditions) expect(page).toContain(`\n### ${by}\n`)
  })
})
