package health

import "testing"

func TestReasonsAgreeWithTheirCounts(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{(&Status{Backlog: 1}).DescribeBacklog(), "1 record is waiting for repair"},
		{(&Status{Backlog: 2}).DescribeBacklog(), "2 records are waiting for repair"},
		{(&Status{Backlog: 1, MoreBacklog: true}).DescribeBacklog(), "1 or more records are waiting for repair"},
		{DescribeFailing(1), "1 record could not be repaired although its drives are online"},
		{DescribeFailing(2), "2 records could not be repaired although their drives are online"},
		{DescribeBlocked(1), "1 record or shard is waiting for offline drives or for a retry"},
		{DescribeBlocked(2), "2 records or shards are waiting for offline drives or for a retry"},
		{DescribeBlockedPartitions(1), "1 partition is blocked while switching to new drives"},
		{DescribeBlockedPartitions(2), "2 partitions are blocked while switching to new drives"},
		{DescribeMissingKeys(1), "the encryption key of 1 object version or part is missing"},
		{DescribeMissingKeys(2), "the encryption key of 2 object versions or parts is missing"},
		{DescribeUncheckedKeys(1, "timeout"), "the encryption key of 1 object version or part could not be checked: timeout"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
