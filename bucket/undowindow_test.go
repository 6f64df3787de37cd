package bucket

import "testing"

func TestUndoWindowWeakensOnlyAfterTheOldWindow(t *testing.T) {
	const day, since, now = secondsPerDay, 1000, 5000
	plain := UndoWindow{Days: 30, Since: since}
	shortening := UndoWindow{Days: 30, Since: since, ChangeAt: now + 30*day, NextDays: 7}
	disabling := UndoWindow{Days: 30, Since: since, ChangeAt: now + 30*day}
	due := shortening.ChangeAt
	for name, test := range map[string]struct{ got, want UndoWindow }{
		"enable":                     {UndoWindow{}.Request(30, since), UndoWindow{Days: 30}},
		"disable without a window":   {UndoWindow{}.Request(0, now), UndoWindow{}},
		"lengthen":                   {shortening.Request(31, now), UndoWindow{Days: 31, Since: since}},
		"cancel":                     {disabling.Request(30, now), plain},
		"shorten":                    {plain.Request(7, now), shortening},
		"disable":                    {plain.Request(0, now), disabling},
		"repeat":                     {shortening.Request(7, now+day), shortening},
		"another change waits again": {shortening.Request(0, now+day), UndoWindow{Days: 30, Since: since, ChangeAt: due + day}},

		"not due by one clock": {shortening.Advance(due-1, due+day), shortening},
		"shortened":            {shortening.Advance(due, due), UndoWindow{Days: 7, Since: since}},
		"disabled":             {disabling.Advance(due, due), UndoWindow{}},
		"no change":            {plain.Advance(due, due), plain},
		"start":                {UndoWindow{Days: 30}.Advance(1, since), plain},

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
		if want := (UndoWindow{Days: MaxUndoDays}); got != want {
			t.Errorf("%q: got %+v, want %+v", document, got, want)
		}
	}
}
