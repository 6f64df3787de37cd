package bucket

import "testing"

func undoAt(seconds int64) UndoTime { return UndoTime{Wall: seconds, Lock: seconds} }

func TestUndoWindowWeakensOnlyAfterTheOldWindow(t *testing.T) {
	const day, since, now = secondsPerDay, 1000, 5000
	plain := UndoWindow{Days: 30, Since: since}
	shortening := UndoWindow{Days: 30, Since: since, ChangeAt: now + 30*day, NextDays: 7}
	disabling := UndoWindow{Days: 30, Since: since, ChangeAt: now + 30*day}
	due := shortening.ChangeAt
	for name, test := range map[string]struct{ got, want UndoWindow }{
		"enable":                     {UndoWindow{}.Request(UndoRequest{Days: 30}, undoAt(since)), UndoWindow{Days: 30, Strict: true}},
		"enable an ordinary window":  {UndoWindow{}.Request(UndoRequest{Days: 30, Strict: new(false)}, undoAt(since)), UndoWindow{Days: 30}},
		"disable without a window":   {UndoWindow{}.Request(UndoRequest{Days: 0}, undoAt(now)), UndoWindow{}},
		"lengthen":                   {shortening.Request(UndoRequest{Days: 31}, undoAt(now)), UndoWindow{Days: 31, Since: since}},
		"cancel":                     {disabling.Request(UndoRequest{Days: 30}, undoAt(now)), plain},
		"shorten":                    {plain.Request(UndoRequest{Days: 7}, undoAt(now)), shortening},
		"disable":                    {plain.Request(UndoRequest{Days: 0}, undoAt(now)), disabling},
		"repeat":                     {shortening.Request(UndoRequest{Days: 7}, undoAt(now+day)), shortening},
		"another change waits again": {shortening.Request(UndoRequest{Days: 0}, undoAt(now+day)), UndoWindow{Days: 30, Since: since, ChangeAt: due + day}},

		"not due by one clock": {shortening.Advance(undoAt(due-1), undoAt(due+day)), shortening},
		"shortened":            {shortening.Advance(undoAt(due), undoAt(due)), UndoWindow{Days: 7, Since: since}},
		"disabled":             {disabling.Advance(undoAt(due), undoAt(due)), UndoWindow{}},
		"no change":            {plain.Advance(undoAt(due), undoAt(due)), plain},
		"start":                {UndoWindow{Days: 30}.Advance(undoAt(1), undoAt(since)), plain},

		"restore none":             {shortening.Restore(UndoWindow{}), shortening},
		"restore a pending change": {plain.Restore(disabling), plain},
		"restore a longer window":  {UndoWindow{Days: 7, Since: 9}.Restore(disabling), UndoWindow{Days: 30, Since: 9}},
		"restore elsewhere":        {UndoWindow{}.Restore(disabling), UndoWindow{Days: 30}},
	} {
		if test.got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, test.got, test.want)
		}
		var none *Config
		if stored := none.With(UndoWindowDocument, test.want.Document()).UndoWindow(); stored != test.want {
			t.Errorf("%s: the stored window is %+v, want %+v", name, stored, test.want)
		}
	}
}

func TestStrictModeWeakensOnlyAfterTheWindow(t *testing.T) {
	const day = secondsPerDay
	now := UndoTime{Wall: 300 * day, Lock: 100 * day}
	due := UndoTime{Wall: 330 * day, Lock: 130 * day}
	ordinary := UndoWindow{Days: 30, Since: 1000}
	starting := UndoWindow{Days: 30, Since: 1000, Strict: true}
	strict := UndoWindow{Days: 30, Since: 1000, Strict: true, CompleteFrom: 2000}
	with := func(w UndoWindow, change func(*UndoWindow)) UndoWindow {
		change(&w)
		return w
	}
	pending := func(w UndoWindow, days uint32, endsStrict bool) UndoWindow {
		w.ChangeAt = now.Wall + int64(w.Days)*day
		w.ChangeLag = now.Lag()
		w.NextDays = days
		w.EndsStrict = endsStrict
		return w
	}
	leaving := pending(strict, 30, true)
	longer := with(strict, func(w *UndoWindow) { w.Days = 60 })
	lengthening := with(longer, func(w *UndoWindow) { w.PreviousDays = 30 })
	on := new(true)
	off := new(false)
	for name, test := range map[string]struct{ got, want UndoWindow }{
		"enter":                 {ordinary.Request(UndoRequest{Days: 30, Strict: on}, now), starting},
		"enter and shorten":     {ordinary.Request(UndoRequest{Days: 7, Strict: on}, now), pending(starting, 7, false)},
		"omit":                  {strict.Request(UndoRequest{Days: 30}, now), strict},
		"omit and shorten":      {strict.Request(UndoRequest{Days: 7}, now), pending(strict, 7, false)},
		"leave":                 {strict.Request(UndoRequest{Days: 30, Strict: off}, now), leaving},
		"leave again":           {leaving.Request(UndoRequest{Days: 30, Strict: off}, due), leaving},
		"leave and lengthen":    {strict.Request(UndoRequest{Days: 60, Strict: off}, now), pending(lengthening, 60, true)},
		"disable":               {strict.Request(UndoRequest{}, now), pending(strict, 0, true)},
		"cancel":                {leaving.Request(UndoRequest{Days: 30}, now), strict},
		"lengthen twice":        {lengthening.Request(UndoRequest{Days: 90}, now), with(lengthening, func(w *UndoWindow) { w.Days = 90 })},
		"take back immediately": {lengthening.Request(UndoRequest{Days: 30, Immediately: true}, now), strict},
		"leave immediately":     {leaving.Request(UndoRequest{Days: 30, Strict: off, Immediately: true}, now), ordinary},
		"disable immediately":   {strict.Request(UndoRequest{Immediately: true}, now), UndoWindow{}},

		"leaving waits for the shortening too": {
			pending(strict, 7, false).Request(UndoRequest{Days: 7, Strict: off}, due),
			with(pending(strict, 7, true), func(w *UndoWindow) { w.ChangeAt += 30 * day }),
		},

		"start the history":     {starting.Advance(now, due), with(strict, func(w *UndoWindow) { w.CompleteFrom = now.Wall + 1 })},
		"raise the history":     {lengthening.Advance(now, due), with(longer, func(w *UndoWindow) { w.CompleteFrom = now.Wall + 1 - 30*day })},
		"early by the lock":     {leaving.Advance(UndoTime{Wall: 999 * day, Lock: due.Lock - 1}, due), leaving},
		"early by the wall":     {leaving.Advance(UndoTime{Wall: due.Wall - 1, Lock: 999 * day}, due), leaving},
		"left":                  {leaving.Advance(due, due), ordinary},
		"shortened, not left":   {pending(strict, 7, false).Advance(due, due), with(strict, func(w *UndoWindow) { w.Days = 7 })},
		"reset":                 {lengthening.ResetHistory(), with(starting, func(w *UndoWindow) { w.Days = 60 })},
		"restore strict mode":   {ordinary.Restore(leaving), starting},
		"restore ordinary mode": {strict.Restore(ordinary), strict},
		"restore a longer one":  {strict.Restore(UndoWindow{Days: 60}), lengthening},
	} {
		if test.got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, test.got, test.want)
		}
		var none *Config
		if stored := none.With(UndoWindowDocument, test.want.Document()).UndoWindow(); stored != test.want {
			t.Errorf("%s: the stored window is %+v, want %+v", name, stored, test.want)
		}
	}
}

func TestUnreadableUndoWindowProtectsEverything(t *testing.T) {
	for _, document := range []string{"", "\xff"} {
		got := Parse(map[string][]byte{UndoWindowDocument: []byte(document)}).UndoWindow()
		if want := (UndoWindow{Days: MaxUndoDays, Strict: true}); got != want {
			t.Errorf("%q: got %+v, want %+v", document, got, want)
		}
	}
}
