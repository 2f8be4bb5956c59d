-- SHOW names the unit of an amount.
set vacuum_cost_delay = 0.5;
show vacuum_cost_delay;
set statement_timeout = 60000;
show statement_timeout;

-- This setting only reports an attribute of the current role.
set is_superuser = off;
select set_config('is_superuser', 'off', false);
show is_superuser;
