package admin

// growthForecast returns the growth in bytes per day, and the number of days until the store is
// full. Both results are nil if the growth is unknown. The number of days is also nil if usage is
// not growing.
func (h *Handler) growthForecast(usable uint64) (perDay *int64, full *float64) {
	if h.Growth == nil {
		return nil, nil
	}
	rate, known := h.Growth().PerDay()
	if !known {
		return nil, nil
	}
	n := int64(rate)
	if n > 0 {
		full = new(float64(usable) / rate)
	}
	return &n, full
}
