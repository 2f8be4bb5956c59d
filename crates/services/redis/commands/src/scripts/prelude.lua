-- What scripts see. It runs once for each interpreter, which then keeps `begin` and `run`.
--
-- Each run gets tables of its own, so no script can change what another one finds.

local host, libraries = ...
local error, ipairs, next, pairs, rawget, select = error, ipairs, next, pairs, rawget, select
local setmetatable, tostring, type = setmetatable, tostring, type
local protected, handled = pcall, xpcall
local unpack, insert, remove, sort = unpack, table.insert, table.remove, table.sort
local each, each_in_order, repeated = table.foreach, table.foreachi, string.rep

-- Moving more elements than this counts as so many instructions.
local MOVED = 1000
local SORTED_MAX = 1000000
local UNPACKED_MAX = 7999
local REPEATED_MAX = 2 ^ 26
local INTEGER_MAX = 2 ^ 31 - 1

-- An error as scripts see it: a text, or any value that was thrown. `host.check` throws again if the
-- script has to end.
local function caught(thrown)
    host.check()
    if type(thrown) == 'table' and type(thrown.err) == 'string' then
        return thrown.err
    end
    if type(thrown) == 'userdata' then
        return host.text(thrown, '')
    end
    return thrown
end

local function passed(is_right, ...)
    if is_right then
        return true, ...
    end
    return false, caught((...))
end

local basics = {
    _VERSION = _VERSION,
    assert = assert,
    error = error,
    getmetatable = getmetatable,
    ipairs = ipairs,
    next = next,
    pairs = pairs,
    rawequal = rawequal,
    rawget = rawget,
    rawset = rawset,
    select = select,
    setmetatable = setmetatable,
    tonumber = tonumber,
    tostring = tostring,
    type = type,
}

function basics.pcall(called, ...)
    return passed(protected(called, ...))
end

function basics.xpcall(called, handler)
    return passed(handled(called, function(thrown) return handler(caught(thrown)) end))
end

function basics.unpack(list, first, last)
    first, last = first or 1, last or #list
    -- No comparison with a number that is none is true.
    if not (first >= -INTEGER_MAX and last <= INTEGER_MAX and last - first < UNPACKED_MAX) then
        error('too many results to unpack', 2)
    end
    return unpack(list, first, last)
end

libraries.table = {
    concat = table.concat,
    getn = table.getn,
    maxn = table.maxn,
}

-- Lua's own functions do all their work as one instruction, however much it is.
function libraries.table.insert(list, ...)
    local place, value = ...
    place = select('#', ...) == 2 and type(list) == 'table' and tonumber(place)
    if not place or place >= 1 and place <= #list + 1 and #list - place < MOVED then
        return insert(list, ...)
    end
    place = place - place % 1
    for moved = #list, place, -1 do
        list[moved + 1] = list[moved]
    end
    list[place] = value
end

function libraries.table.remove(list, place)
    if type(list) ~= 'table' or place == nil or #list < MOVED then
        return remove(list, place)
    end
    local length = #list
    if place < 1 or place > length then
        return nil
    end
    local removed = list[place]
    for moved = place, length do
        list[moved] = list[moved + 1]
    end
    return removed
end

-- A function of Lua's own, called from another one, would run without a look at the budget. So the
-- calls go through one whose instructions count.
local function counted(called)
    if type(called) ~= 'function' then
        return called
    end
    return function(one, other) return called(one, other) end
end

local function is_less(one, other)
    return one < other
end

function libraries.table.sort(list, before)
    if type(list) == 'table' and #list > SORTED_MAX then
        error('too many elements to sort', 2)
    end
    return sort(list, before == nil and is_less or counted(before))
end

function libraries.table.foreach(list, visit)
    return each(list, counted(visit))
end

function libraries.table.foreachi(list, visit)
    return each_in_order(list, counted(visit))
end

function libraries.string.rep(text, count)
    text = type(text) == 'number' and tostring(text) or text
    local length = type(text) == 'string' and #text * (tonumber(count) or 0) or 0
    if text == '' or length ~= length then
        return ''
    elseif length > REPEATED_MAX then
        error('resulting string too large', 2)
    end
    host.spend(length > 0 and length or 0)
    return repeated(text, count)
end

getmetatable('').__index = libraries.string
getmetatable('').__metatable = false

local function copy_of(library)
    local copy = {}
    for field, value in next, library do
        copy[field] = value
    end
    return copy
end

-- A run gets a global when it first names it: copying all would cost more than most scripts do.
local on_demand = {
    __index = function(globals, name)
        local value = basics[name] or libraries[name] and copy_of(libraries[name])
        if not value then
            error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
        end
        globals[name] = value
        return value
    end,
}

local rest_of_redis = { __index = libraries.redis, __metatable = false }

local function locked()
    error('Attempt to modify a readonly table', 2)
end

-- The globals of one run. `call` and `telling` run commands.
local function begin(call, telling, keys, arguments)
    local redis = setmetatable({ call = call, pcall = telling }, rest_of_redis)
    -- Valkey calls it `server`.
    local globals = setmetatable({ KEYS = keys, ARGV = arguments, redis = redis, server = redis }, on_demand)
    local seen = setmetatable({}, { __index = globals, __newindex = locked, __metatable = false })
    globals._G = seen
    return seen
end

local function located(thrown)
    local text
    if type(thrown) == 'table' then
        text = thrown.err or thrown
    elseif type(thrown) == 'userdata' then
        text = tostring(host.text(thrown, 'ERR '))
    else
        text = 'ERR ' .. tostring(thrown)
    end
    return { text = tostring(text), line = host.line() }
end

-- Returns whether the script has ended well, and its result, or its error with the line.
local function run(script, ...)
    local count, given = select('#', ...), { ... }
    local function whole()
        return script(unpack(given, 1, count))
    end
    local is_right, result = handled(whole, located)
    if is_right then
        return true, result
    elseif type(result) == 'table' then
        return false, result.text, result.line
    end
    return false, 'ERR ' .. tostring(result), 0
end

local FLAGS = {
    ['no-writes'] = true,
    ['allow-oom'] = true,
    ['allow-stale'] = true,
    ['no-cluster'] = true,
    ['allow-cross-slot-keys'] = true,
}

local function refused(why)
    error({ err = 'ERR ' .. why }, 0)
end

-- What a function is registered with, as named arguments.
local WANTED = {
    function_name = { 'string', 'argument given to redis.register_function must be a string' },
    description = { 'string', 'argument given to redis.register_function must be a string' },
    callback = { 'function', 'argument given to redis.register_function must be a function' },
    flags = { 'table', 'argument to redis.register_function must be a table representing function flags' },
}

local function check_named(given)
    for name, value in next, given do
        local wanted = WANTED[name]
        if type(name) ~= 'string' then
            refused('named argument key given to redis.register_function is not a string')
        elseif not wanted then
            refused('unknown argument given to redis.register_function')
        elseif type(value) ~= wanted[1] then
            refused(name .. ' ' .. wanted[2])
        end
    end
    if not given.function_name then
        refused('redis.register_function must get a function name argument')
    elseif not given.callback then
        refused('redis.register_function must get a callback argument')
    end
    for _, flag in ipairs(given.flags or {}) do
        if type(flag) ~= 'string' or not FLAGS[flag] then
            refused('unknown flag given')
        end
    end
end

-- Lets a library register its functions. They are in the table that it returns, by their names.
local function enroll(globals)
    local found, redis = {}, globals.redis
    redis.call, redis.pcall = nil, nil
    function redis.register_function(...)
        local count, named, callback = select('#', ...), ...
        local given = named
        if count == 2 then
            if type(named) ~= 'string' and type(named) ~= 'number' then
                refused('first argument to redis.register_function must be a string')
            elseif type(callback) ~= 'function' then
                refused('second argument to redis.register_function must be a function')
            end
            given = { function_name = tostring(named), callback = callback }
        elseif count ~= 1 then
            refused('wrong number of arguments to redis.register_function')
        elseif type(named) ~= 'table' then
            refused('calling redis.register_function with a single argument is only applicable to ' ..
                'Lua table (representing named arguments).')
        end
        check_named(given)
        local name = given.function_name
        if #name == 0 or #name ~= #name:gsub('[^%w_]', '') then
            refused('Library names can only contain letters, numbers, or underscores(_) and must be ' ..
                'at least one character long')
        elseif found[name] then
            refused('Function already exists in the library')
        end
        found[name] = {
            callback = given.callback,
            description = given.description,
            flags = given.flags or {},
        }
    end
    return found
end

-- Gives the functions of a library their commands, once all of them are registered.
local function open(globals, call, telling)
    local redis = globals.redis
    redis.register_function = nil
    redis.call, redis.pcall = call, telling
end

return begin, run, enroll, open
