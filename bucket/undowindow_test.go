package bucket

import "testing"

func TestUndoWindowWeakensOnlyAfterTheOldWindow(t *testing.T) {
	const day, since, now = secondsPerDay, 1000, 5000
	plain := UndoWindow{Days: 30, Since: since}
	shortening := UndoWindow{Days: 30, Since: since, ChangeAt: now + 30*day, NextDays: 7}
	disabling := UndoWindow{Days: 30, Since: since, ChangeAt: now + 30*day}
	due := shortening.ChangeAt
	for name, test := range map[string]struct{ got, want UndoWindow }{
		"enable":                     {UndoWindow{}.Request(UndoRequest{Days: 30}, since), UndoWindow{Days: 30}},
		"disable without a window":   {UndoWindow{}.Request(UndoRequest{Days: 0}, now), UndoWindow{}},
		"lengthen":                   {shortening.Request(UndoRequest{Days: 31}, now), UndoWindow{Days: 31, Since: since}},
		"cancel":                     {disabling.Request(UndoRequest{Days: 30}, now), plain},
		"shorten":                    {plain.Request(UndoRequest{Days: 7}, now), shortening},
		"disable":                    {plain.Request(UndoRequest{Days: 0}, now), disabling},
		"repeat":                     {shortening.Request(UndoRequest{Days: 7}, now+day), shortening},
		"another change waits again": {shortening.Request(UndoRequest{Days: 0}, now+day), UndoWindow{Days: 30, Since: since, ChangeAt: due + day}},

		"not due by one clock": {shortening.Advance(due-1, due+day, now), shortening},
		"shortened":            {shortening.Advance(due, due, now), UndoWindow{Days: 7, Since: since}},
		"disabled":             {disabling.Advance(due, due, now), UndoWindow{}},
		"no change":            {plain.Advance(due, due, now), plain},
		"start":                {UndoWindow{Days: 30}.Advance(1, since, now), plain},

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

func TestUnreadableUndoWindowProtectsEverything(t *testing.T) {
	for _, document := range []string{"", "\xff"} {
		got := Parse(map[string][]byte{UndoWindowDocument: []byte(document)}).UndoWindow()
		if want := (UndoWindow{Days: MaxUndoDays, Strict: true}); got != want {
			t.Errorf("%q: got %+v, want %+v", document, got, want)
		}
	}
}
