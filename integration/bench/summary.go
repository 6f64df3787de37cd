package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// summaryTable returns the README's comparison with MinIO. It takes the figures from the tables of
// the performance page, so the two pages agree even if the suites were measured on different days.
//
// MinIO's documentation is the source for the rows without figures: "Expand a Distributed MinIO
// Deployment", and "MinIO Object Locking".
func summaryTable(performancePage string) (string, error) {
	p := &published{page: performancePage}
	lines := [][]string{
		{"Listings", fmt.Sprintf("A page of 1,000 keys is %s.", p.speed(minioName, 1, "LIST, 1,000 keys"))},
		{"Small objects", fmt.Sprintf("At 4 KiB, uploads are %s, and downloads %s.",
			p.speed(minioName, 1, "PUT 4 KiB"), p.speed(minioName, 1, "GET 4 KiB"))},
		{"One of four nodes hangs", fmt.Sprintf("A download takes %s, and an upload %s.",
			p.delay("GET 100 KiB"), p.delay("PUT 100 KiB"))},
		{"Growth", "[Adding a disk](docs/operations/adding-a-disk.md) takes one restart. " +
			"Rebalancing, adding parity and draining a drive are online, also on a single server. MinIO grows by whole pools of drives."},
		{"Ransomware", "A [strict undo window](docs/guides/ransomware-protection.md) keeps data for a set time after its deletion, " +
			"even against the root keys. MinIO's default retention counts from the upload."},
		{"Large downloads", fmt.Sprintf("At 64 MiB, they are %s. Compared with versitygw, a file server that verifies nothing, they are %s.",
			p.speed(minioName, 1, "GET 64 MiB"), p.speed(versityName, 1, "GET 64 MiB"))},
		{"Large objects on four nodes", fmt.Sprintf("Uploads are %s, and downloads %s (%s if uncached). Only Ostraka encrypted the links between nodes.",
			p.speed(minioName, nodes, "PUT 64 MiB"), p.speed(minioName, nodes, "GET 64 MiB"), p.speed(minioName, nodes, "GET 64 MiB, cold"))},
	}
	if p.err != nil {
		return "", fmt.Errorf("generating the comparison in %s from %s: %w", readme, manualPage, p.err)
	}
	return markdown(2, []string{"Subject", "Ostraka compared with MinIO"}, lines), nil
}

// published reads figures from the generated tables of a page. Its methods record their errors in
// err, and then return placeholders.
type published struct {
	page string
	err  error
}

// speed describes Ostraka's request rate relative to a peer's.
func (p *published) speed(peer string, nodeCount int, operation string) string {
	ratio := p.medians("results", "Rate ÷ "+peer, strconv.Itoa(nodeCount), operation)[0]
	switch {
	case ratio > 1:
		return "**" + rounded(ratio) + "× as fast**"
	case ratio < 1:
		return fmt.Sprintf("**%.0f%% slower**", 100*(1-ratio))
	}
	return "**equally fast**"
}

// delay compares the response times after a node is paused: Ostraka's worst case with MinIO's best.
func (p *published) delay(request string) string {
	own := slices.Max(p.medians(pausedSuite, ostraka+":", request))
	theirs := slices.Min(p.medians(pausedSuite, minioName+":", request))
	return fmt.Sprintf("**%s s** instead of %s s", rounded(own), rounded(theirs))
}

// spreadCell matches the result of spread.cell. It rejects a cell that also reports failed requests.
var spreadCell = regexp.MustCompile(`^\**([\d.,]+)\** \([^)]+\)$`)

// medians returns the figures of the row that starts with the labels, from the columns whose titles
// start with columnPrefix. The result is never empty.
func (p *published) medians(table, columnPrefix string, labels ...string) []float64 {
	head, cells := p.row(table, labels)
	var values []float64
	for i, cell := range cells {
		if !strings.HasPrefix(head[i], columnPrefix) {
			continue
		}
		median := spreadCell.ReplaceAllString(cell, "$1")
		value, err := strconv.ParseFloat(strings.ReplaceAll(median, ",", ""), 64)
		if err != nil {
			p.err = errors.Join(p.err, fmt.Errorf("the table %q has %q instead of a figure for %q", table, cell, labels))
		}
		values = append(values, value)
	}
	if len(values) == 0 {
		p.err = errors.Join(p.err, fmt.Errorf("the table %q has no figure for %q under %q", table, labels, columnPrefix))
		return []float64{0}
	}
	return values
}

// row returns a table's column titles, and the cells of the row that starts with the labels. Both
// are nil if there is no such row.
func (p *published) row(table string, labels []string) (head, cells []string) {
	_, text, _, _ := cutTable(p.page, table)
	for line := range strings.Lines(strings.TrimSpace(text)) {
		cells = strings.Split(strings.Trim(line, "| \n"), " | ")
		if head == nil {
			head = cells
		}
		if len(cells) == len(head) && strings.HasPrefix(line, "| "+strings.Join(labels, " | ")+" |") {
			return head, cells
		}
	}
	return nil, nil
}
