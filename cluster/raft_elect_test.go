package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

// When all voters are in one process, the process knows that there is no leader at startup and
// after the leader's drive is lost. It must hold an election without waiting for a timeout.
func TestVotersOfOneProcessElectImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kvs := mem(4)
		led := func(what string, k *Control) {
			t.Helper()
			for begin := time.Now(); k.localLeader() == nil; time.Sleep(time.Millisecond) {
				if took := time.Since(begin); took > baseInterval/2 {
					t.Fatalf("%s: no leader after %s", what, took)
				}
			}
		}
		k := openTest(t, true, kvs...)
		led("after the store was created", k)
		num := k.localLeader().num
		k.DriveLost(num)
		led("after the leader's drive was lost", k)
		if k.localLeader().num == num {
			t.Error("the lost drive's voter is the leader")
		}
		k.Close()
		again := openTest(t, false, kvs...)
		defer again.Close()
		led("the process starts again", again)
	})
}

// All voters are lost and then return. They must hold an election as soon as they form a majority.
func TestReturningVotersElectImmediately(t *testing.T) {
	for _, n := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			kvs := mem(n)
			k := openTest(t, true, kvs...)
			defer k.Close()
			for num := range kvs {
				k.DriveLost(uint16(num + 1))
			}
			for num, kv := range kvs {
				k.DriveReturned(DriveStore{Num: uint16(num + 1), KV: kv})
				time.Sleep(baseInterval / 2)
				if back, leads := num+1, k.localLeader() != nil; leads != (2*back > n) {
					t.Errorf("with %d of %d drives online, a leader exists: %v", back, n, leads)
				}
			}
		})
	}
}

// A voter that started an election just before its drive was lost returns with a higher term than the
// others. It rejects a candidate of that term, because it has voted for itself.
func TestVoterWithTheLongestLogCatchesUpWithTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kvs := mem(3)
		k := openTest(t, true, kvs...)
		defer k.Close()
		leader := k.localLeader().num
		candidate := leader%3 + 1
		third := candidate%3 + 1
		returnDrive := func(num uint16) {
			k.DriveReturned(DriveStore{Num: num, KV: kvs[num-1]})
			synctest.Wait()
		}

		k.DriveLost(candidate)
		create(t, k, "missed")
		k.DriveLost(third)
		k.DriveLost(leader)
		returnDrive(candidate)
		k.sendTimeoutNow(k.localServer(k.serverIDs[candidate]), 0)
		synctest.Wait()
		k.DriveLost(candidate)

		returnDrive(leader)
		returnDrive(candidate)
		if k.localLeader() == nil {
			t.Error("two of three voters are running, but there is no leader")
		}
	})
}

func TestRecoveredControlPlaneElectsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := openTest(t, true, mem(4)...)
		defer k.Close()
		k.DriveLost(1)
		k.DriveLost(2)
		time.Sleep(time.Minute) // Give the previous leader time to notice that it has no majority.
		begin := time.Now()
		if _, err := k.Recover(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took > baseInterval {
			t.Errorf("it took %s", took)
		}
	})
}
