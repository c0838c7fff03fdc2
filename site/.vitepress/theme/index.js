// VitePress's default theme. The style comes second, so that it overrides the theme's.

import theme from 'vitepress/theme'
import './style.css'

export default theme
