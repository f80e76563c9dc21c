"""An innocent client beside heavy ones. Each case is forced by events and counts, not by time."""
