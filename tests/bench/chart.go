package main

import (
	"bytes"
	"fmt"
	"html"
	"math"
	"slices"
)

// curve is the latency of one system at rising rates.
type curve struct {
	panel, system, durability string
	points                    []point
}

type point struct{ rate, p99 float64 }

// The chart's geometry, in pixels.
const (
	plotWidth, plotHeight = 340, 240
	plotLeft, plotTop     = 64, 92
	panelWidth            = plotLeft + plotWidth + 26
	chartHeight           = plotTop + plotHeight + 52
)

// colours can be told apart with the common kinds of colour blindness.
var colours = []string{"#0072b2", "#d55e00", "#009e73"}

// logScale maps the range from low to high onto 0 to 1.
type logScale struct{ low, high float64 }

func (s logScale) at(v float64) float64 { return math.Log(v/s.low) / math.Log(s.high/s.low) }

type chart struct {
	bytes.Buffer
	panels, systems []string
	rates, latency  logScale
}

// drawChart returns an SVG image of throughput against p99 latency, with the panels side by side on the same axes.
func drawChart(curves []curve) []byte {
	c := &chart{rates: logScale{float64(sweepRates[0]) / 1.2, float64(sweepRates[len(sweepRates)-1]) * 1.2}, latency: logScale{1, 10}}
	for _, v := range curves {
		c.panels, c.systems = appendNew(c.panels, v.panel), appendNew(c.systems, v.system)
		for _, p := range v.points {
			c.latency.low = min(c.latency.low, math.Pow(10, math.Floor(math.Log10(p.p99))))
			c.latency.high = max(c.latency.high, math.Pow(10, math.Ceil(math.Log10(p.p99))))
		}
	}
	const title = "End-to-end p99 latency against throughput: 3 replicas, acks=all, 1 KiB records, Java client"
	fmt.Fprintf(c, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" role="img" font-family="sans-serif" font-size="12">`+"\n", len(c.panels)*panelWidth, chartHeight)
	fmt.Fprintf(c, "<title>%s</title>\n"+`<rect width="100%%" height="100%%" fill="#fff"/>`+"\n", title)
	c.text(plotLeft, 24, `font-size="14" font-weight="bold"`, title)
	c.drawLegend()
	for i, name := range c.panels {
		fmt.Fprintf(c, `<g transform="translate(%d %d)">`+"\n", i*panelWidth+plotLeft, plotTop)
		c.drawAxes(name)
		for _, v := range curves {
			if v.panel == name {
				c.drawCurve(v)
			}
		}
		c.WriteString("</g>\n")
	}
	c.WriteString("</svg>\n")
	return c.Bytes()
}

func appendNew(all []string, s string) []string {
	if slices.Contains(all, s) {
		return all
	}
	return append(all, s)
}

func (c *chart) text(x, y float64, attributes, s string) {
	fmt.Fprintf(c, `<text x="%.0f" y="%.0f" fill="#222" %s>%s</text>`+"\n", x, y, attributes, html.EscapeString(s))
}

func (c *chart) colour(system string) string {
	return colours[slices.Index(c.systems, system)%len(colours)]
}

// stroke returns the attributes of a line: a colour for the system, and dashes for the page cache.
func (c *chart) stroke(system, durability string) string {
	s := fmt.Sprintf(`fill="none" stroke="%s" stroke-width="2"`, c.colour(system))
	if durability == durabilities[0] {
		s += ` stroke-dasharray="5 4"`
	}
	return s
}

func (c *chart) drawLegend() {
	entries := len(c.systems) * len(durabilities)
	for i := range entries {
		system, durability := c.systems[i/len(durabilities)], durabilities[i%len(durabilities)]
		x := plotLeft + float64(i*(len(c.panels)*panelWidth-plotLeft)/entries)
		fmt.Fprintf(c, `<path d="M%.0f 46h24" %s/>`+"\n", x, c.stroke(system, durability))
		c.text(x+30, 50, "", system+", "+durability)
	}
}

func (c *chart) x(rate float64) float64 { return c.rates.at(rate) * plotWidth }
func (c *chart) y(ms float64) float64   { return (1 - c.latency.at(ms)) * plotHeight }

func (c *chart) drawAxes(name string) {
	c.text(0, -12, `font-weight="bold"`, name)
	for ms := c.latency.low; ms < c.latency.high*1.01; ms *= 10 {
		fmt.Fprintf(c, `<path d="M0 %.0fh%d" stroke="#ddd"/>`+"\n", c.y(ms), plotWidth)
		c.text(-8, c.y(ms)+4, `text-anchor="end"`, fmt.Sprintf("%.4g ms", ms))
	}
	for _, rate := range sweepRates {
		x := c.x(float64(rate))
		fmt.Fprintf(c, `<path d="M%.0f 0v%d" stroke="#eee"/>`+"\n", x, plotHeight)
		c.text(x, plotHeight+18, `text-anchor="middle"`, fmt.Sprint(rate/1000))
	}
	c.text(plotWidth/2, plotHeight+38, `text-anchor="middle"`, "thousand records/s; a line ends where the system falls behind")
}

func (c *chart) drawCurve(v curve) {
	line := ""
	for _, p := range v.points {
		line += fmt.Sprintf("%.1f,%.1f ", c.x(p.rate), c.y(p.p99))
		fmt.Fprintf(c, `<circle cx="%.1f" cy="%.1f" r="3" fill="%s"><title>%s, %s: %.1f ms at %.0f records/s</title></circle>`+"\n",
			c.x(p.rate), c.y(p.p99), c.colour(v.system), html.EscapeString(v.system), v.durability, p.p99, p.rate)
	}
	fmt.Fprintf(c, `<polyline points="%s" %s/>`+"\n", line, c.stroke(v.system, v.durability))
}
