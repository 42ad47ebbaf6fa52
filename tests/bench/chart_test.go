package main

import (
	"encoding/xml"
	"testing"
)

func TestChartPlacesPointsOnLogarithmicAxes(t *testing.T) {
	image := drawChart([]curve{
		{panel: "1 partition", system: "a<b", durability: "fsync", points: []point{{5_000, 1}, {10_000, 10}, {20_000, 100}}},
		{panel: "100 partitions", system: "a<b", durability: "fsync"}, // The system fell behind at the first rate.
	})
	var svg struct {
		Panels []struct {
			Points []struct {
				X float64 `xml:"cx,attr"`
				Y float64 `xml:"cy,attr"`
			} `xml:"circle"`
		} `xml:"g"`
	}
	if err := xml.Unmarshal(image, &svg); err != nil || len(svg.Panels) != 2 || len(svg.Panels[0].Points) != 3 {
		t.Fatalf("%v\n%s", err, image)
	}
	p := svg.Panels[0].Points
	if p[0].Y != plotHeight || p[1].Y != plotHeight/2 || p[2].Y != 0 {
		t.Errorf("1, 10 and 100 ms are at %+v", p)
	}
	if first, second := p[1].X-p[0].X, p[2].X-p[1].X; first <= 0 || first-second > 0.2 || second-first > 0.2 {
		t.Errorf("two doublings of the rate are %.1f and %.1f pixels wide", first, second)
	}
}
