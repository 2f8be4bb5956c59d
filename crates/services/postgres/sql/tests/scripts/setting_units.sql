-- SHOW names the unit of an amount.
set vacuum_cost_delay = 0.5;
show vacuum_cost_delay;
set statement_timeout = 60000;
show statement_timeout;
