package sim

import (
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/ostraka/ostraka/object"
)

// This file lists the views of views_test.go through the S3 handler, with both versions of ListObjects.
// The delimiter is "-", so that the keys of the other simulations are in a folder too.

// logFolders start with more deleted keys than a small page examines before it may end.
var logFolders = []string{"access-", "debug-"}

const deletedLogs = 20 // in each folder

func (r viewRun) addDeletedKeys() {
	for _, folder := range logFolders {
		for i := range deletedLogs {
			key := fmt.Sprint(folder, i)
			r.put(key, nil) // The window keeps only the markers that have a version below them.
			r.addMarker(key, nil)
		}
	}
}

// rotateLogs writes the last key of each log folder, or sometimes deletes it.
func (r viewRun) rotateLogs() {
	for _, folder := range logFolders {
		if r.client.intn(4) == 0 {
			r.addMarker(folder+"latest", nil)
		} else {
			r.put(folder+"latest", nil)
		}
	}
}

// viewPage is a response of ListObjects or ListObjectsV2.
type viewPage struct {
	IsTruncated           bool
	NextMarker            string
	NextContinuationToken string
	Contents              []struct{ Key, ETag string }
	Folders               []string `xml:"CommonPrefixes>Prefix"`
}

// page returns one page of a view's listing. ok is false if the request has failed.
func (r viewRun) page(past pastState, query url.Values) (page viewPage, ok bool) {
	name := object.ViewName{Bucket: replicatedBucket, At: past.at}
	ok = r.request(past, func(ctx context.Context, s *server) error {
		o := session{client: r.client, s: s, ctx: ctx}
		status, response := o.http(http.MethodGet, name.String()+"?"+query.Encode(), nil, nil)
		switch status {
		case http.StatusOK:
			page = viewPage{}
			return xml.Unmarshal(response.Body.Bytes(), &page)
		case http.StatusBadRequest:
			return fmt.Errorf("%w: %s", object.ErrViewUnavailable, response.Body)
		}
		return fmt.Errorf("the listing has failed with the status %d", status)
	})
	return page, ok
}

// compareListing lists a view in small pages, and compares the result with the recorded past.
func (r viewRun) compareListing(past pastState, delimiter string) {
	limit := 1 + r.client.intn(3)
	query := url.Values{"max-keys": {fmt.Sprint(limit)}, "delimiter": {delimiter}}
	useTokens := r.client.intn(2) == 0
	if useTokens {
		query.Set("list-type", "2")
	}

	listed := map[string]string{}
	for {
		page, ok := r.page(past, query)
		if !ok {
			return
		}
		before := len(listed)
		for _, o := range page.Contents {
			listed[o.Key] = strings.Trim(o.ETag, `"`)
		}
		for _, folder := range page.Folders {
			listed[folder] = folderETag
		}
		size := len(page.Contents) + len(page.Folders)
		if size > limit || len(listed) != before+size || page.IsTruncated && size == 0 {
			r.w.failf("in the view at %v, the page for %v is too long, repeats an entry or is empty: %+v", past.at, query, page)
			return
		}
		if !page.IsTruncated {
			break
		}

		r.w.countIf(size < limit, "short page of a view")
		if useTokens {
			query.Set("continuation-token", page.NextContinuationToken)
		} else {
			query.Set("marker", page.NextMarker)
		}
		if !r.faulty && r.client.intn(16) == 0 {
			r.changeWindow()
		} else if r.client.intn(2) == 0 {
			r.change()
		}
	}

	r.w.count("view listed")
	r.w.countIf(useTokens, "view listed with tokens")
	r.w.countIf(!useTokens, "view listed with markers")
	r.w.countIf(listed[logFolders[0]] != "", "mostly deleted folder listed")
	if difference := past.withFolders(delimiter).difference(listed); difference != "" {
		r.w.failf("in the listing of a view with %v, %s", query, difference)
	}
}

// folderETag stands for the ETag of a folder.
const folderETag = "folder"

// withFolders returns the state as a listing with the delimiter shows it.
func (p pastState) withFolders(delimiter string) pastState {
	if delimiter == "" {
		return p
	}
	shown := pastState{at: p.at, etags: map[string]string{}, unknown: map[string]bool{}}
	for key, etag := range p.etags {
		if strings.Contains(key, delimiter) {
			etag = folderETag
		}
		shown.etags[strings.SplitAfter(key, delimiter)[0]] = etag
	}
	for key, unknown := range p.unknown {
		if unknown {
			shown.unknown[strings.SplitAfter(key, delimiter)[0]] = true
		}
	}
	return shown
}
