select to_char(v, '9,999.99'), to_char(v, 'FM9,999.99'), to_char(v, '0,000.00'), to_char(v, 'S9999'), to_char(v, '9999S'), to_char(v, '9999MI'), to_char(v, '9999PR') from (values (1234.5), (-1234.5), (0), (0.5), (-0.5), (12), (100000)) t(v);
select to_char(v, '9999th'), to_char(v, 'SG9999'), to_char(v, 'PL9999'), to_char(v, 'RN'), to_char(v, 'FMRN'), to_char(v, '99V99'), to_char(v, '9.99EEEE') from (values (1), (-2), (13), (1995), (0)) t(v);
select to_char(1234567.891::float8, 'FM9,999,999.00'), to_char(5::bigint, 'FM000'), to_char(-0.004, '9.99'), to_char(7, '"Nr. "9');
select to_char(1, '9.9.9');
select to_char(1, 'S9S');
select to_char(1, '9PR9');
select to_number('1,234.50', '9,999.99'), to_number('-12', 'S99'), to_number('12-', '99MI'), to_number('$ 5', 'L9'), to_number('<7>', '9PR');
select to_number('abc', '999');
