// Sequelize: models, associations and changes of the schema.
'use strict';

const assert = require('node:assert/strict');
const { DataTypes, Op, Sequelize } = require('sequelize');
const { settings } = require('./shared.js');

async function main() {
  const { host, port, user, database } = settings();
  const db = new Sequelize(database, user, '', { host, port, dialect: 'postgres', logging: false });
  const User = db.define('User', {
    id: { type: DataTypes.UUID, defaultValue: DataTypes.UUIDV4, primaryKey: true },
    name: { type: DataTypes.STRING, allowNull: false, unique: true },
    role: { type: DataTypes.ENUM('admin', 'guest'), defaultValue: 'guest' },
    tags: DataTypes.ARRAY(DataTypes.STRING),
    data: DataTypes.JSONB,
    age: DataTypes.INTEGER,
  });
  const Post = db.define('Post', { title: DataTypes.TEXT, at: DataTypes.DATE }, { paranoid: true });
  User.hasMany(Post, { onDelete: 'CASCADE' });
  Post.belongsTo(User);
  await db.sync({ force: true });
  await db.sync({ alter: true });

  const ada = await User.create({ name: 'ada', role: 'admin', tags: ['a', 'b'], data: { x: { y: 1 } } });
  await User.bulkCreate([{ name: 'bob', age: 3 }, { name: 'eve', age: 5 }]);
  await ada.createPost({ title: 'first', at: new Date() });
  const [again, created] = await User.findOrCreate({ where: { name: 'ada' } });
  assert.equal(created, false);
  assert.equal(again.id, ada.id);
  const [, isNew] = await User.findOrCreate({ where: { name: 'joe' }, defaults: { age: 9 } });
  assert.equal(isNew, true);
  await User.upsert({ id: ada.id, name: 'ada', age: 36 });
  assert.equal(await User.count({ where: { [Op.or]: [{ age: { [Op.gt]: 4 } }, { name: 'x' }] } }), 3);
  assert.equal(await User.count({ where: { tags: { [Op.contains]: ['a'] } } }), 1);
  assert.equal(await User.count({ where: { 'data.x.y': 1 } }), 1);
  const found = await User.findOne({ where: { name: 'ada' }, include: Post, order: [['name', 'ASC']] });
  assert.equal(found.Posts[0].title, 'first');
  await db.transaction(async (transaction) => {
    await User.increment('age', { by: 2, where: { name: 'bob' }, transaction });
    const locked = await User.findOne({ where: { name: 'bob' }, lock: true, transaction });
    assert.equal(locked.age, 5);
  });
  await found.Posts[0].destroy();
  assert.equal(await Post.count(), 0);
  assert.equal(await Post.count({ paranoid: false }), 1);

  const changes = db.getQueryInterface();
  await changes.addColumn('Users', 'mail', { type: DataTypes.STRING });
  await changes.changeColumn('Users', 'mail', { type: DataTypes.TEXT, allowNull: true, defaultValue: '' });
  await changes.renameColumn('Users', 'mail', 'email');
  await changes.addIndex('Users', ['email'], { name: 'by_mail' });
  assert.ok((await changes.describeTable('Users')).email);
  assert.ok((await changes.showIndex('Users')).some((index) => index.name === 'by_mail'));
  assert.ok((await changes.showAllTables()).includes('Users'));
  await changes.removeColumn('Users', 'email');
  await ada.destroy();
  await db.drop({});
  await db.sync();
  await db.close();
}

main();
