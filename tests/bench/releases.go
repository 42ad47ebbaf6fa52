package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// releaseRounds is how often each of two releases runs a load. They take turns, and the median ratio is reported.
const releaseRounds = 3

// compareReleases runs the loads of one node on -barnabas and on -against, and prints the ratios.
func compareReleases() error {
	certificate := filepath.Join(*dir, "broker.pem")
	if err := writeCertificate(certificate); err != nil {
		return err
	}
	var pair [2]secureBroker
	for i, binary := range []string{*program, *against} {
		var err error
		if pair[i], err = startSecureBroker(certificate, binary); err != nil {
			return err
		}
		defer pair[i].plain.close()
	}
	fmt.Printf("%-44s %s\n", "one node", "this build / the other = ratio")
	for _, l := range loads() {
		if err := compareRounds(l, pair[0].plain, pair[1].plain); err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		if l.name == "fetch, 1 KiB, 1 partitions" {
			l.name, l.args = "fetch over TLS", append(slices.Clone(l.args), "--tls", "--ca", certificate)
			if err := compareRounds(l, pair[0].encrypted, pair[1].encrypted); err != nil {
				return fmt.Errorf("%s: %w", l.name, err)
			}
		}
	}
	return nil
}

func compareRounds(l load, ours, theirs *broker) error {
	if !l.isSelected() {
		return nil
	}
	var rounds [releaseRounds][2]row
	for i := range rounds {
		for j := range 2 {
			side := (i + j) % 2 // The one that goes second finds the memory that the first has freed.
			var err error
			if rounds[i][side], err = [2]*broker{ours, theirs}[side].measure(l); err != nil {
				return err
			}
		}
	}
	median := func(unit string, figure func(row) float64) string {
		ratio := func(pair [2]row) float64 { return figure(pair[0]) / figure(pair[1]) }
		slices.SortFunc(rounds[:], func(a, b [2]row) int { return cmp.Compare(ratio(a), ratio(b)) })
		middle := rounds[releaseRounds/2]
		return formatRatio(unit, figure(middle[0]), figure(middle[1]))
	}
	text := median("CPU-s/GB", func(r row) float64 { return r.BrokerCPU })
	if rounds[0][0].QuantileMs == nil {
		text += median("MB/s", func(r row) float64 { return r.MBps })
	} else {
		text += median("p50", func(r row) float64 { return r.QuantileMs["p50"] }) + median("p99", func(r row) float64 { return r.QuantileMs["p99"] })
	}
	fmt.Printf("%-44s %s\n", l.name, strings.TrimSpace(text))
	return nil
}

func formatRatio(unit string, ours, theirs float64) string {
	return fmt.Sprintf("%-32s", fmt.Sprintf("%s %.4g / %.4g = %.2f", unit, ours, theirs, ours/theirs)) + " "
}
